// A healed cluster costs what a fresh one does. The probe measures a write, a read and idleness with
// constant delays. A run changes the number of nodes and replicas, so the budgets are formulas of
// those numbers, which the fresh cluster must meet too.
//
// Background work only adds to a sample, and a cluster may need some time to calm down. The probe
// therefore fails only if a cost stays above its budget.

import type { PartitionId } from "../../../src/base/ids.ts";
import type { ClusterChecks } from "../checks/cluster_checks.ts";
import { findNewestMap } from "../checks/healing.ts";
import { Violation } from "../checks/invariants/violation.ts";
import { describeFailure } from "../checks/prober.ts";
import { describeNode, replicasOf } from "../world/cluster_state.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimNode } from "../world/sim_node.ts";
import { DELAY_MS, Meter } from "./meter.ts";

const UNITS = ["ms", "messages", "syncs", "turns"] as const;
type Sample = Readonly<Record<typeof UNITS[number], number>>;

/** Time in which a cluster ends its moves and its backoffs. */
const CALM_MS_MAX = 90_000;
/** Number of requests between two pauses, and of those among them that must meet the budget. */
const REQUESTS_MAX = 24;
const PASSES_MIN = 2;
const PAUSE_MS = 1000;
/** Time in which the followers hear of a commit, after its response. */
const TAIL_MS = 4 * DELAY_MS;
/** Allowance for the client's own delays, and for the turns that no message or sync causes. */
const CLIENT_MS = 2;
const OWN_TURNS = 8;
const IDLE_MS = 400;
/** Turns per second of an idle node: ticks and sweeps, and the keepalives of each member. */
const IDLE_TURNS = { base: 55, perMember: 15 };

export class CostProbe {
  readonly #checks: ClusterChecks;
  readonly #random: SeededRandom;

  constructor(checks: ClusterChecks, random: SeededRandom) {
    this.#checks = checks;
    this.#random = random;
  }

  /** Probes a write and a read of one partition, at its leader and at one other node. */
  async checkRequests(): Promise<void> {
    const { prober, truth: { cluster: { network: { scheduler } } } } = this.#checks;
    const partitions = this.#checks.listServing().partitions.filter((id) => this.#isHealed(id));
    if (partitions.length === 0) return;
    const partition = this.#random.pick(partitions);
    const path = `/key/${prober.findTag(partition)}probe`;
    const byRole = Map.groupBy(this.#listSound(), (node) => leads(node, partition));
    for (const node of byRole.values().map((nodes) => this.#random.pick(nodes))) {
      for (const call of [{ method: "PUT", path, body: "cost" }, { method: "GET", path }]) {
        const send = async () => {
          const attempt = await scheduler.settle(prober.insist(node, call));
          await scheduler.runFor(TAIL_MS);
          return describeFailure(attempt);
        };
        await this.#require(`${call.method} ${path} at ${node.name}`, PAUSE_MS, async () => {
          let [passedCount, problem] = [0, ""];
          for (let i = 0; i < REQUESTS_MAX && passedCount < PASSES_MIN; i++) {
            if (!this.#isHealed(partition) || !this.#listSound().includes(node)) return undefined;
            const budget = this.#budgetRequest(call.method === "PUT", node, partition);
            const involved = [...new Set([node, ...this.#listHosts(partition)])];
            const excess = await this.#findExcess(involved, budget, send);
            if (excess === undefined) passedCount++;
            else problem = excess;
          }
          return passedCount < PASSES_MIN ? problem : undefined;
        });
      }
    }
  }

  /** Requires a moment without messages or syncs, unless a faulty machine keeps a group awake. */
  checkIdleness(): Promise<void> {
    const { nodes, network: { scheduler } } = this.#checks.truth.cluster;
    return this.#require(`an idle time of ${IDLE_MS} ms`, 0, async () => {
      if (!this.#isWhole()) return undefined;
      const perNode = IDLE_TURNS.base + IDLE_TURNS.perMember * findNewestMap(nodes).members.length;
      const turns = this.#listSound().length * perNode * IDLE_MS / 1000;
      const budget = { ms: Infinity, messages: 0, syncs: 0, turns };
      return await this.#findExcess(this.#listSound(), budget, () => scheduler.runFor(IDLE_MS));
    });
  }

  /**
   * Returns the budget of a request. A write sends each follower an entry and the commit index, and
   * gets one response. A read takes one round of heartbeats. Forwarding adds a round trip. A
   * damaged replica stays a voter until it is replaced, so it gets a message but does not respond.
   */
  #budgetRequest(isWrite: boolean, node: SimNode, partition: PartitionId): Sample {
    const replicaCount = this.#listHosts(partition).length;
    const hops = leads(node, partition) ? 0 : 2;
    const messages = (isWrite ? 3 : 2) * (replicaCount - 1) + this.#countDamaged(partition) + hops;
    const syncs = isWrite ? replicaCount : 0;
    const ms = ((isWrite ? 3 : 2) + hops) * DELAY_MS + CLIENT_MS + TAIL_MS;
    return { ms, messages, syncs, turns: messages + syncs + OWN_TURNS };
  }

  /** Runs `work`, and describes its failure, or the costs of `nodes` that exceed `budget`. */
  async #findExcess(
    nodes: readonly SimNode[],
    budget: Sample,
    work: () => Promise<string | void>,
  ): Promise<string | undefined> {
    using meter = new Meter(this.#checks.truth.cluster.network, nodes);
    const read = (): Sample => ({ ...meter.read(), turns: meter.countTurns() });
    const before = read();
    const failure = await work();
    const after = read();
    const excess = UNITS.filter((unit) => after[unit] - before[unit] > budget[unit])
      .map((unit) => `${Math.ceil(after[unit] - before[unit])} ${unit}, not ${budget[unit]}`);
    return failure || excess.join(" and ") || undefined;
  }

  async #require(what: string, pauseMs: number, find: () => Promise<string | undefined>) {
    const { nodes, network: { scheduler } } = this.#checks.truth.cluster;
    const endMs = scheduler.nowMs + CALM_MS_MAX;
    for (let problem; (problem = await find()) !== undefined; await scheduler.runFor(pauseMs)) {
      if (scheduler.nowMs < endMs) continue;
      const states = nodes.filter(({ hasStarted }) => hasStarted).map(describeNode);
      throw new Violation("cost", [`${what}: ${problem}`, ...states].join("; "));
    }
  }

  /** Returns the members that serve requests, and have no reason to pace them. */
  #listSound(): SimNode[] {
    return this.#checks.listServing().nodes.filter(({ isLowOnSpace }) => !isLowOnSpace);
  }

  #listHosts(partition: PartitionId): SimNode[] {
    return this.#checks.truth.cluster.nodes
      .filter((node) => replicasOf([node]).some((hosted) => hosted.partition === partition));
  }

  #countDamaged(partition: PartitionId): number {
    return this.#checks.truth.cluster.nodes
      .flatMap(({ process }) => [...process?.running?.node.hosting?.all() ?? []])
      .filter((hosted) => hosted.partition === partition && hosted.kind === "damaged").length;
  }

  /** Returns whether the partition has a majority, and all its running replicas are sound. */
  #isHealed(partition: PartitionId): boolean {
    const sound = this.#listSound();
    return this.#checks.truth.hasMajority(partition, (node) => sound.includes(node)) &&
      this.#listHosts(partition).every((node) => sound.includes(node));
  }

  /** Returns whether every machine that is left is sound, and no group needs another machine. */
  #isWhole(): boolean {
    const { cluster: { nodes }, groups } = this.#checks.truth;
    const sound = this.#listSound();
    const ids = sound.map(({ process }) => process!.running!.node.nodeId);
    return nodes.every((node) => sound.includes(node) || !node.process && !node.isInCrashLoop) &&
      groups.every((id) => this.#isHealed(id)) &&
      findNewestMap(nodes).partitions.every(({ replicas, learners, move }) =>
        [...replicas, ...learners, ...move?.adding ?? []].every(({ nodeId }) =>
          ids.includes(nodeId)
        )
      );
  }
}

function leads(node: SimNode, partition: PartitionId): boolean {
  return replicasOf([node]).some((one) => one.partition === partition && one.replica.isLeader);
}
