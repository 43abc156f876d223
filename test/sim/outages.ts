// Tracks which requests the injected faults can affect. It samples the simulated machines and links,
// so it does not depend on how a fault was scheduled, nor on what the nodes believe. There are three
// rules:
//
// 1. A fault that begins may hit a leader, so it affects every request until failover completes.
// 2. A node that is down, slow or cut off affects its own clients, until it has recovered.
// 3. If the other nodes lack a majority of some group, every request is affected.

import type { PartitionId } from "../../src/base/ids.ts";
import { BACKOFF_MS_MAX, DIAL_TIMEOUT_MS } from "../../src/transport/parameters.ts";
import { findLeaderless, replicasOf } from "./cluster_state.ts";
import type { Injector } from "./injector.ts";
import type { DirectedLink, SimNetwork } from "./network.ts";
import type { SimNode } from "./sim_node.ts";

/** Time to notice a failure, elect leaders and resolve the transactions that were prepared. */
export const FAILOVER_MS = 1500;
/** Time to move the leaders off a node whose disk is slow or full, or that has lost some links. */
const HANDOVER_MS = 3500;
/** Time in which a node reconnects and catches up after its fault is healed. */
const RECOVERY_MS = 1500;
/** Time in which a node that has been cut off for long dials its peers again. */
const RECONNECT_MS = DIAL_TIMEOUT_MS + BACKOFF_MS_MAX + 200;
/**
 * Time in which a node finds relays after a partition has healed in part. It links to the relay
 * first, and uses it only after a direct attempt that began later has failed.
 */
const RELAY_MS = RECONNECT_MS + 2 * DIAL_TIMEOUT_MS;
/** Time after a fault in which elections may keep failing, for example through split votes. */
const ELECTIONS_MS_MAX = 4000;
/** Time within which a node notices that it is cut off. */
const CUT_OFF_MS = 4000;
/** Delay of a link that a request must tolerate. */
const TOLERATED_DELAY_MS = 20;

export interface OutageScene {
  readonly network: SimNetwork;
  readonly nodes: readonly SimNode[];
  readonly injector: Injector;
}

const isVoter = ({ config }: SimNode) => config.role !== "read-replica";
const joins = ({ from, to }: DirectedLink, a: SimNode, b: SimNode) =>
  from === a.name && to === b.name || from === b.name && to === a.name;

export class Outages {
  readonly #scene: OutageScene;
  /** Time until which every request is affected. */
  #allUntilMs = -Infinity;
  /** Last time that a fault affected every request. */
  #struckMs = -Infinity;
  /** Time until which the clients of a node are affected, by its name. */
  readonly #untilMs = new Map<string, number>();
  /** Time since which a working node has had no working link, by its name. */
  readonly #isolatedFromMs = new Map<string, number>();
  /** The working voters that were outside the connected core at the last sample. */
  #separated: readonly SimNode[] = [];
  /** Faults that were in effect at the last sample. */
  #ongoing = new Set<unknown>();
  /** Number of the last process of each node that was seen to be ready. */
  readonly #readyProcess = new Map<SimNode, number>();

  constructor(scene: OutageScene) {
    this.#scene = scene;
  }

  /** Returns the time until which requests to `node`, or requests that may use any node, are affected. */
  untilMs(node?: string): number {
    return Math.max(this.#allUntilMs, this.#untilMs.get(node!) ?? -Infinity);
  }

  /** Returns whether `node` must have known at `atMs` that it reaches none of its peers. */
  knowsCutOff(node: string | undefined, atMs: number): boolean {
    return atMs > (this.#isolatedFromMs.get(node!) ?? Infinity) + CUT_OFF_MS;
  }

  /** Returns whether a node has had no direct fault since `sinceMs`. */
  isSound({ name }: { readonly name: string }, sinceMs: number): boolean {
    return (this.#untilMs.get(name) ?? -Infinity) < sinceMs;
  }

  /** Applies the rules to the current state. Must be called more often than faults come and go. */
  sample(): void {
    const { network, nodes, injector } = this.#scene;
    const { nowMs } = network.scheduler;
    const ongoing = new Set<unknown>();
    const affectAll = (forMs: number) => {
      this.#allUntilMs = Math.max(this.#allUntilMs, nowMs + forMs);
      this.#struckMs = nowMs;
    };
    const affectFor = ({ name }: SimNode, forMs: number) =>
      this.#untilMs.set(name, Math.max(nowMs + forMs, this.#untilMs.get(name) ?? 0));
    const affect = (node: SimNode) =>
      affectFor(node, this.knowsCutOff(node.name, nowMs) ? RECONNECT_MS : RECOVERY_MS);
    const begin = (fault: unknown, failoverMs: number) => {
      ongoing.add(fault);
      if (!this.#ongoing.has(fault)) affectAll(failoverMs);
    };
    const working: SimNode[] = [];
    for (const node of nodes) {
      const fault = this.#findFault(node);
      if (fault === undefined) working.push(node);
      else affect(node);
      if (fault === undefined || fault === "starting" || !isVoter(node)) continue;
      begin(`${node.name} ${fault}`, fault === "disk" ? HANDOVER_MS : FAILOVER_MS);
    }
    for (const node of nodes.filter(isVoter)) {
      // A restart may fall between two samples.
      if (node.process !== undefined && node.process.number > 1) {
        const wasDown = this.#ongoing.has(`${node.name} down`);
        wasDown ? ongoing.add(node.process) : begin(node.process, FAILOVER_MS);
      }
      // Leaders stay on a node whose value files are slow, and damage shows only when it is read.
      if (node.valueReadDelayMs > 0 || node.undamagedFiles.size > 0 && !node.isHealed) {
        affectAll(FAILOVER_MS);
      }
    }
    const links = network.listFaultyLinks(TOLERATED_DELAY_MS);
    for (const link of links) {
      const ends = nodes.filter(({ name }) => name === link.from || name === link.to);
      if (ends.length < 2) continue;
      if (!ends.every(isVoter)) ends.filter((node) => !isVoter(node)).forEach(affect);
      // Traffic avoids a broken link, but not a slow one. Old versions have no relays.
      else if (!link.isBroken || ends.some(({ config }) => config.protocol)) affectAll(FAILOVER_MS);
      else begin(link, FAILOVER_MS);
    }
    const voters = working.filter(isVoter);
    const core = findCore(voters, links);
    const broken = links.filter(({ isBroken }) => isBroken);
    for (const node of this.#separated.filter((node) => core.includes(node))) {
      const needsRelay = core.some((peer) => broken.some((link) => joins(link, node, peer)));
      if (needsRelay) affectFor(node, RELAY_MS);
    }
    this.#separated = voters.filter((node) => !core.includes(node));
    this.#separated.forEach(affect);
    for (const node of nodes) {
      const isIsolated = broken.length > 0 && working.includes(node) &&
        nodes.every((peer) => peer === node || broken.some((link) => joins(link, node, peer)));
      if (isIsolated) this.#isolatedFromMs.getOrInsert(node.name, nowMs);
      else this.#isolatedFromMs.delete(node.name);
    }
    if (injector.commits.isActive) affectAll(FAILOVER_MS);
    if (injector.lastInstantFault) begin(injector.lastInstantFault, FAILOVER_MS);
    if (!haveMajorities(core.filter((node) => this.isSound(node, nowMs)))) affectAll(0);
    if (nowMs < this.#struckMs + ELECTIONS_MS_MAX && findLeaderless(core) !== undefined) {
      this.#allUntilMs = Math.max(this.#allUntilMs, nowMs);
    }
    this.#ongoing = ongoing;
  }

  #findFault(node: SimNode): "down" | "paused" | "leaving" | "disk" | "starting" | undefined {
    const { process } = node;
    if (!node.hasStarted) return "starting";
    if (process === undefined || process.stopping) return "down";
    if (process.incarnation.isPaused) return "paused";
    if (this.#scene.injector.leaving.has(node)) return "leaving";
    if (node.hasDiskFault) return "disk";
    // The liveness checks bound the time that a start takes.
    if (this.#readyProcess.get(node) === process.number) return undefined;
    if (!process.running?.node.api.ready().ready) return "starting";
    this.#readyProcess.set(node, process.number);
    return undefined;
  }

  /** Forgets the faults so far, because the cluster has recovered from them. */
  clear(): void {
    this.sample();
    this.#allUntilMs = this.#struckMs = -Infinity;
    this.#untilMs.clear();
  }
}

/** Returns the largest connected set of nodes if all its pairs are within two hops, or else none. */
function findCore(nodes: readonly SimNode[], faulty: readonly DirectedLink[]): readonly SimNode[] {
  if (faulty.length === 0) return nodes;
  const widen = (set: readonly SimNode[]) =>
    nodes.filter((a) => set.some((b) => !faulty.some((link) => joins(link, a, b))));
  const near = nodes.map((node) => widen(widen([node])));
  const core = near.reduce((a, b) => b.length > a.length ? b : a, []);
  return core.every((node) => near[nodes.indexOf(node)].length === core.length) ? core : [];
}

/** Returns whether `nodes` hold a majority of the voters of every group. */
function haveMajorities(nodes: readonly SimNode[]): boolean {
  const groups = Map.groupBy(replicasOf(nodes), ({ partition }): PartitionId => partition);
  const count = nodes[0]?.process?.running?.node.topology.map.partitions.length;
  return groups.size === count && groups.values().every((replicas) => {
    const ids = replicas.map(({ replicaId }) => replicaId);
    const isMajority = (voters: readonly number[]) =>
      2 * voters.filter((id) => ids.includes(id)).length > voters.length;
    const newest = replicas.reduce((a, b) =>
      b.replica.appliedIndex > a.replica.appliedIndex ? b : a
    );
    const { voters, votersOutgoing } = newest.replica.configuration.confState;
    return isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing));
  });
}
