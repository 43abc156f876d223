// The checks that a cluster must pass whatever its workloads and faults were:
//
// - Progress: a partition with a healthy majority serves requests through every healthy member.
//   While faults come and go, `../api/excuses.ts` applies the same rule to each error.
// - Repair: groups end with as many voters as the living nodes allow (`repair.ts`).
// - No harm: no move costs a group the majority that it would have kept (`harm.ts`).
// - Bounds: an idle node holds no more than its live data needs (`bounds.ts`).
// - Leaks: every gauge of an idle node returns to 0 (`gauges.ts`).
// - Truth: no node reports more tolerance than there is (`truth.ts`).
//
// A run calls `observe` after each event, and `conclude` once its faults have healed or have become
// permanent. The checks assume nothing about how many machines are left.

import { META_PARTITION, type PartitionId } from "../../../src/base/ids.ts";
import { HANDOVER_MS } from "../faults/outages.ts";
import type { Scheduler } from "../world/clock.ts";
import { describeNode } from "../world/cluster_state.ts";
import { Violation } from "./invariants/violation.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimOptions } from "../schedule.ts";
import type { SimNode } from "../world/sim_node.ts";
import { dropViews } from "../themes/tiering/inspection.ts";
import { countWaiver } from "./tally.ts";
import { findExcess, measureWalBound } from "./bounds.ts";
import { LeakCheck, LINGERING_GAUGES, RETRYING_GAUGES, SNAPSHOT_GAUGES } from "./gauges.ts";
import { type CheckedCluster, GroundTruth, isHealthy, STUCK_MS } from "./ground_truth.ts";
import { HarmCheck } from "./harm.ts";
import { describeFailure, Prober } from "./prober.ts";
import { findUnrepaired, isMember, listUsable } from "./repair.ts";
import { TruthCheck } from "./truth.ts";

const SAMPLE_MS = 100;
/** Time for noticing a loss and repairing it, in addition to `--dead-after`. */
const REPAIR_MS_MAX = 60_000;
/** Time in which an idle node gives back what it does not need. */
const CLEANUP_MS_MAX = 30_000;
/** Time in which a node gives up the work of clients and peers that have left without notice. */
const RELEASE_MS_MAX = 150_000;
/** Share of the runs that wait for the lingering gauges, which can take longer than the run. */
const LINGERING_CHANCE = 0.25;
/** Time after which a request of a check has hung. */
const STEP_MS_MAX = 600_000;
const OVERWRITE_BYTES = 32 * 1024;
/** Largest WAL bound that a run can afford to exceed with overwrites. */
const OVERWRITTEN_BOUND_BYTES_MAX = 4 * 1024 * 1024;
/** Size of the overwrites as a multiple of the bound. */
const OVERWRITE_FACTOR = 1.25;

type Options = Pick<SimOptions, "partitions" | "deadAfterMs">;

export class ClusterChecks {
  readonly truth: GroundTruth;
  readonly prober: Prober;
  /** The groups whose voters an operator has moved, which the cluster is not to blame for. */
  readonly operated = new Set<PartitionId>();
  readonly #scheduler: Scheduler;
  readonly #random: SeededRandom;
  readonly #deadAfterMs: number;
  readonly #harm: HarmCheck;
  readonly #reports: TruthCheck;
  #sampledMs = 0;

  constructor(cluster: CheckedCluster, random: SeededRandom, { partitions, deadAfterMs }: Options) {
    this.#scheduler = cluster.network.scheduler;
    this.#random = random.stream("checks");
    this.#deadAfterMs = deadAfterMs;
    this.truth = new GroundTruth(cluster, partitions);
    this.prober = new Prober(this.#scheduler, this.#random, cluster.nodes);
    this.#harm = new HarmCheck(this.truth);
    this.#reports = new TruthCheck(this.truth, this.prober);
  }

  /** Samples the cluster, and throws if a move has done harm. */
  observe(): void {
    if (this.#scheduler.nowMs - this.#sampledMs < SAMPLE_MS) return;
    this.#sampledMs = this.#scheduler.nowMs;
    this.#reports.sample();
    this.#require("no harm", this.#harm.find(this.operated));
  }

  /** Asks `node` for the cluster's tolerance, and throws if it reports too much. */
  async checkReport(node: SimNode): Promise<void> {
    this.#require("truth", await this.#reports.findOverstatement(node));
  }

  /** Returns the data partitions that must serve requests, and the nodes through which they must. */
  listServing(): { partitions: PartitionId[]; nodes: SimNode[] } {
    const usable = listUsable(this.truth);
    const partitions = this.truth.groups.slice(META_PARTITION + 1)
      .filter((partition) => this.truth.hasMajority(partition, (node) => usable.includes(node)));
    return { partitions, nodes: usable.filter(isMember) };
  }

  /** Advances time until the groups are repaired, and throws if that takes too long. */
  awaitRepair(): Promise<void> {
    const limitMs = this.#deadAfterMs + REPAIR_MS_MAX;
    return this.#await("repair", limitMs, () => findUnrepaired(this.truth));
  }

  /** Advances time until all checks have passed, and throws the first violation. */
  async conclude(): Promise<void> {
    await this.awaitRepair();
    // The overwrites come first, because a write to an idle partition may release its segments.
    await this.#settle(this.#overwrite());
    await this.#await("bounds", CLEANUP_MS_MAX, () => this.#findExcess());
    await this.#settle(this.#checkProgress());
    // Each partition has a new entry now, which shows the voters that can store nothing.
    await this.#awaitStuckVoters();
    await this.#settle(this.#checkReports());
    await this.awaitRepair();
    await this.#checkLeaks();
  }

  async #checkLeaks(): Promise<void> {
    const leaks = new LeakCheck();
    const ignored = this.#random.chance(LINGERING_CHANCE) ? [] : [...LINGERING_GAUGES];
    const usable = listUsable(this.truth);
    using _ = this.#disconnectClients();
    usable.forEach(dropViews);
    const isFaulty = (node: SimNode) =>
      node.process !== undefined && (!usable.includes(node) || node.isLowOnSpace);
    const hasFaultyNode = this.truth.cluster.nodes.some(isFaulty);
    if (hasFaultyNode || this.#listLost().length > 0) {
      countWaiver("the gauges of retries beside a permanent fault");
      ignored.push(...RETRYING_GAUGES, ...hasFaultyNode ? SNAPSHOT_GAUGES : []);
    }
    const find = () => leaks.find(this.listServing().nodes, ignored);
    await this.#await("leaks", RELEASE_MS_MAX, find);
  }

  /** Ends the connections that the workloads have left open, until the result is disposed. */
  #disconnectClients(): Disposable {
    const { network, nodes } = this.truth.cluster;
    network.resetOutsiders(nodes.map(({ name }) => name));
    for (const node of nodes) {
      node.refusesFetches = true;
      for (const reset of node.process?.fetchResets.splice(0) ?? []) reset();
    }
    return { [Symbol.dispose]: () => nodes.forEach((node) => node.refusesFetches = false) };
  }

  /** Overwrites one key until a WAL that kept those entries would exceed its bound. */
  async #overwrite(): Promise<void> {
    const { partitions, nodes } = this.listServing();
    if (partitions.length === 0 || nodes.length === 0) return;
    const boundBytes = Math.max(...nodes.map(measureWalBound));
    if (boundBytes > OVERWRITTEN_BOUND_BYTES_MAX) return;
    const [partition, node] = [this.#random.pick(partitions), this.#random.pick(nodes)];
    for (let bytes = 0; bytes < OVERWRITE_FACTOR * boundBytes; bytes += OVERWRITE_BYTES) {
      const failure = await this.prober.write(node, partition, "o".repeat(OVERWRITE_BYTES));
      if (!this.#isServed(partition, node, failure)) return;
    }
  }

  /** Returns the groups that have no usable majority. */
  #listLost(): PartitionId[] {
    const { truth } = this;
    const usable = listUsable(truth);
    return truth.groups.filter((id) => !truth.hasMajority(id, (one) => usable.includes(one)));
  }

  #findExcess(): string | undefined {
    const lost = this.#listLost();
    return listUsable(this.truth).map((node) => findExcess(node, lost)).find(Boolean);
  }

  /** Requires service. A request is retried only for as long as a change of leader can take. */
  async #checkProgress(): Promise<void> {
    const { partitions, nodes } = this.listServing();
    const lostCount = this.truth.groups.length - 1 - partitions.length;
    if (lostCount > 0) countWaiver("progress of a partition whose majority is lost");
    if (this.truth.cluster.nodes.filter(isHealthy).length > listUsable(this.truth).length) {
      countWaiver("repair of a node whose disk is too small");
    }
    await Promise.all(nodes.map(async (node) => {
      for (const partition of partitions) {
        const path = `/key/${this.prober.findTag(partition)}probe`;
        const failure = await this.prober.write(node, partition, node.name, HANDOVER_MS) ??
          describeFailure(await this.prober.insist(node, { method: "GET", path }, HANDOVER_MS));
        this.#isServed(partition, node, failure);
      }
    }));
  }

  /** Returns whether a request has succeeded, and throws if it had to. */
  #isServed(partition: PartitionId, node: SimNode, failure: string | undefined): boolean {
    if (failure === undefined) return true;
    // The group may since have applied a change that it had begun with a lost machine.
    const { partitions, nodes } = this.listServing();
    if (!partitions.includes(partition) || !nodes.includes(node)) return false;
    throw this.#violation(
      "progress",
      `${this.truth.describe(partition)}, at ${node.name}: ${failure}`,
    );
  }

  /** Waits until each voter has either stored its group's entries, or is known to be stuck. */
  async #awaitStuckVoters(): Promise<void> {
    const { truth } = this;
    const isUndecided = () =>
      truth.groups.flatMap((partition) => truth.listVoterSets(partition).flat())
        .some(({ node, replica }) =>
          replica && !isHealthy(node) && truth.measureStuckMs(replica) > 0
        );
    await this.#scheduler.runFor(2 * SAMPLE_MS);
    for (let waitedMs = 0; waitedMs < 1.5 * STUCK_MS && isUndecided(); waitedMs += SAMPLE_MS) {
      await this.#scheduler.runFor(SAMPLE_MS);
    }
  }

  async #checkReports(): Promise<void> {
    await Promise.all(
      this.listServing().nodes.map(async (node) => {
        await this.checkReport(node);
        this.#require("truth", await this.#reports.findUnsafeStop(node));
      }),
    );
  }

  #settle(work: Promise<void>): Promise<void> {
    return this.#scheduler.settle(work, STEP_MS_MAX);
  }

  /** Advances time until `find` has no complaint, and throws its complaint after `limitMs`. */
  async #await(check: string, limitMs: number, find: () => string | undefined): Promise<void> {
    const endMs = this.#scheduler.nowMs + limitMs;
    for (let problem = find(); problem !== undefined; problem = find()) {
      if (this.#scheduler.nowMs >= endMs) throw this.#violation(check, problem);
      await this.#scheduler.runFor(SAMPLE_MS);
    }
  }

  #require(check: string, problem: string | undefined): void {
    if (problem !== undefined) throw this.#violation(check, problem);
  }

  #violation(check: string, problem: string): Violation {
    const started = this.truth.cluster.nodes.filter(({ hasStarted }) => hasStarted);
    return new Violation(check, [problem, ...started.map(describeNode)].join("; "));
  }
}
