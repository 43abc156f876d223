// Tracks which requests the injected faults can affect. It samples the simulated machines and links,
// so it does not depend on how a fault was scheduled, nor on what the nodes believe. There are four
// rules:
//
// 1. A fault that begins affects the partitions that its nodes lead, until failover completes. A
//    node without a replica may ask any replica, so its clients depend on the followers too.
// 2. A node that is down, slow or cut off affects its own clients, until it has recovered.
// 3. A group is affected while the other nodes lack a majority of it.
// 4. Any node may coordinate a request that needs several partitions, so every failover affects it.

import { META_PARTITION, type PartitionId } from "../../../src/base/ids.ts";
import type { Topology } from "../../../src/node/topology.ts";
import { BACKOFF_MS_MAX, DIAL_TIMEOUT_MS } from "../../../src/transport/parameters.ts";
import { replicasOf, type RunningReplica } from "../world/cluster_state.ts";
import type { Injector } from "./injector.ts";
import type { DirectedLink, SimNetwork } from "../world/network.ts";
import type { SimNode } from "../world/sim_node.ts";

/** Time to notice a failure, elect leaders and resolve the transactions that were prepared. */
export const FAILOVER_MS = 1500;
/** Time to move the leaders off a node whose disk is slow or full, or that has lost some links. */
export const HANDOVER_MS = 3500;
/** Time in which a node reconnects and catches up after its fault is healed. */
export const RECOVERY_MS = 1500;
/** Time in which a node that has been cut off for long dials its peers again. */
const RECONNECT_MS = DIAL_TIMEOUT_MS + BACKOFF_MS_MAX + 200;
/**
 * Time in which a node finds relays after a partition has healed in part. It links to the relay
 * first, and uses it only after a direct attempt that started later has failed.
 */
const RELAY_MS = RECONNECT_MS + 2 * DIAL_TIMEOUT_MS;
/** Time after a fault in which elections may keep failing, for example through split votes. */
const ELECTIONS_MS_MAX = 4000;
/** Time within which a node notices that it is cut off. */
const CUT_OFF_MS = 4000;
/** Delay of a link that a request must tolerate. */
const TOLERATED_DELAY_MS = 20;

function isRelayed({ process }: SimNode): boolean {
  const links = process?.running?.node.transport.brokenLinks() ?? [];
  return links.some(({ outbound }) => outbound === "relayed");
}

export interface OutageScene {
  readonly network: SimNetwork;
  readonly nodes: readonly SimNode[];
  readonly injector: Injector;
}

const isVoter = ({ config }: SimNode) => config.role !== "read-replica";
const joins = ({ from, to }: DirectedLink, a: SimNode, b: SimNode) =>
  from === a.name && to === b.name || from === b.name && to === a.name;

/** A fault from which the cluster may not have recovered yet. */
interface Failover {
  /** The faulty nodes, or undefined if the fault can affect any. */
  readonly nodes: readonly SimNode[] | undefined;
  readonly untilMs: number;
}

/** The observations of one group, accumulated from the samples. */
class Group {
  /** Time until which all requests for the group are affected. */
  untilMs = -Infinity;
  /** Time until which the requests through a node without a replica are affected. */
  remoteUntilMs = -Infinity;
  /** Total time for which the group has been affected. */
  affectedMs = 0;
  /** Whether the sound nodes had a majority at the last sample. */
  hasMajority = false;
  /** Last time that they had none. */
  struckMs = -Infinity;
  /** The samples at which it lacked a leader, each with the time since the sample before. */
  readonly leaderless: { readonly atMs: number; readonly forMs: number }[] = [];
  /** The nodes that had a replica at the last sample, and those whose replica led. */
  hosts: readonly SimNode[] = [];
  leaders: readonly SimNode[] = [];
}

export class Outages {
  readonly #scene: OutageScene;
  readonly #groups: Group[] = [];
  /** The topology of any node, which maps keys to partitions. */
  #topology: Topology | undefined;
  /** The failovers in progress, by fault. */
  readonly #failovers = new Map<unknown, Failover>();
  /** Whether a link used a relay at the last sample. The relay's failure ends that at once. */
  #isRelayed = false;
  /** Time at which the last failover ends. */
  #failoverUntilMs = -Infinity;
  /** Time until which a node may wait for a peer whose fault has closed no connection. */
  #silentUntilMs = -Infinity;
  /** Start time of the latest fault. */
  #struckMs = -Infinity;
  #sampledMs = 0;
  /** Time until which the clients of a node are affected, by its name. */
  readonly #untilMs = new Map<string, number>();
  /** Time since which a working node has had no working link, by its name. */
  readonly #isolatedFromMs = new Map<string, number>();
  /** Last time that each node was low on disk space. */
  readonly #lowOnSpaceMs = new Map<SimNode, number>();
  /** The working voters that were outside the connected core at the last sample. */
  #separated: readonly SimNode[] = [];
  /** Faults that were in effect at the last sample. */
  #ongoing = new Set<unknown>();
  /** Number of the last process of each node that was seen to be ready. */
  readonly #readyProcess = new Map<SimNode, number>();

  constructor(scene: OutageScene) {
    this.#scene = scene;
  }

  /**
   * Returns the time until which a request for `keys` through `node` is affected. Without a node,
   * the client chooses among the nodes. Without keys, the request may need any group.
   */
  untilMs(node?: string, keys?: readonly string[]): number {
    const topology = this.#topology;
    const groups = keys && topology
      ? [...new Set(keys.map((key) => this.#groups[topology.partitionOf(key)]))]
      : this.#groups;
    return Math.max(
      this.#untilMs.get(node!) ?? -Infinity,
      groups.length === 1 && node !== undefined ? -Infinity : this.#failoverUntilMs,
      ...groups.map((group) => findEndMs(group, node)),
    );
  }

  /** Returns the total time for which the partition of `key` has been affected. */
  measureAffectedMs(key: string): number {
    return this.#groups[this.#topology!.partitionOf(key)].affectedMs;
  }

  /** Returns whether the sound nodes have had a majority of each group since `sinceMs`. */
  haveKeptMajority(groups: readonly PartitionId[], sinceMs: number): boolean {
    return groups.every((id) => this.#groups[id].struckMs < sinceMs);
  }

  /**
   * Returns the time since `sinceMs` for which any of the groups has lacked a leader. Returns
   * Infinity if a node may also have waited for a peer that is slow, hung or out of reach.
   */
  measureElectionsMs(groups: readonly PartitionId[], sinceMs: number): number {
    if (sinceMs <= this.#silentUntilMs) return Infinity;
    const gapsMs = new Map<number, number>();
    for (const { atMs, forMs } of groups.flatMap((id) => this.#groups[id].leaderless)) {
      if (atMs >= sinceMs) gapsMs.getOrInsert(atMs, forMs);
    }
    return gapsMs.values().reduce((sum, forMs) => sum + forMs, 0);
  }

  /** Counts the pairs of a sound node and a partition with a majority, and the affected ones. */
  countAffected(): { healthy: number; affected: number } {
    const nowMs = this.#sampledMs;
    const counts = { healthy: 0, affected: 0 };
    for (const node of this.#scene.nodes.filter((node) => this.isSound(node, nowMs))) {
      for (const group of this.#groups.slice(META_PARTITION + 1)) {
        if (!group.hasMajority) continue;
        counts.healthy++;
        if (findEndMs(group, node.name) >= nowMs) counts.affected++;
      }
    }
    return counts;
  }

  /** Returns whether `node` must have known at `atMs` that it reaches none of its peers. */
  knowsCutOff(node: string | undefined, atMs: number): boolean {
    return atMs > (this.#isolatedFromMs.get(node!) ?? Infinity) + CUT_OFF_MS;
  }

  /** Returns whether a node has had no direct fault since `sinceMs`. */
  isSound({ name }: { readonly name: string }, sinceMs: number): boolean {
    return (this.#untilMs.get(name) ?? -Infinity) < sinceMs;
  }

  /** Returns whether a node is low on disk space, or has been at any time since `sinceMs`. */
  hasLackedSpace(node: SimNode, sinceMs: number): boolean {
    return node.isLowOnSpace || (this.#lowOnSpaceMs.get(node) ?? -Infinity) >= sinceMs;
  }

  /** Applies the rules to the current state. Must be called more often than faults come and go. */
  sample(): void {
    const { network, nodes, injector } = this.#scene;
    const { nowMs } = network.scheduler;
    const ongoing = new Set<unknown>();
    const failOver = (fault: unknown, forMs: number, faulty?: readonly SimNode[]) => {
      this.#failovers.set(fault, { nodes: faulty, untilMs: nowMs + forMs });
      this.#failoverUntilMs = Math.max(this.#failoverUntilMs, nowMs + forMs);
      this.#struckMs = nowMs;
      const hasExited = ({ name, process }: SimNode) =>
        (process === undefined || process.stopping) && !network.isOff(name);
      if (faulty?.every(hasExited)) return;
      this.#silentUntilMs = Math.max(this.#silentUntilMs, nowMs + forMs);
    };
    for (const [fault, { untilMs }] of this.#failovers) {
      if (untilMs < nowMs) this.#failovers.delete(fault);
    }
    const affectFor = ({ name }: SimNode, forMs: number) =>
      this.#untilMs.set(name, Math.max(nowMs + forMs, this.#untilMs.get(name) ?? 0));
    const affect = (node: SimNode) =>
      affectFor(node, this.knowsCutOff(node.name, nowMs) ? RECONNECT_MS : RECOVERY_MS);
    const begin = (fault: unknown, failoverMs: number, faulty?: readonly SimNode[]) => {
      ongoing.add(fault);
      if (!this.#ongoing.has(fault)) failOver(fault, failoverMs, faulty);
    };
    const working: SimNode[] = [];
    for (const node of nodes) {
      if (node.isLowOnSpace) this.#lowOnSpaceMs.set(node, nowMs);
      const fault = this.#findFault(node);
      if (fault === undefined) working.push(node);
      else affect(node);
      if (fault === undefined || fault === "starting" || !isVoter(node)) continue;
      // A tiered follower without space stops its leaders, until they know that it is dispensable.
      const faulty = fault === "disk" && node.config.tiering ? undefined : [node];
      begin(`${node.name} ${fault}`, fault === "disk" ? HANDOVER_MS : FAILOVER_MS, faulty);
      // A node may live on its retained segments long after the fault, and hands over only then.
      const rejects = node.isLowOnSpace && node.process?.running?.node.api.stats().diskLow;
      if (rejects) begin(`${node.name} rejects`, HANDOVER_MS, faulty);
    }
    for (const node of nodes.filter(isVoter)) {
      // A restart may fall between two samples.
      if (node.process !== undefined && node.process.number > 1) {
        const wasDown = this.#ongoing.has(`${node.name} down`);
        wasDown ? ongoing.add(node.process) : begin(node.process, FAILOVER_MS, [node]);
      }
      // Leaders stay on a node whose value files are slow, and damage shows only when it is read.
      if (node.valueReadDelayMs > 0 || node.undamagedFiles.size > 0 && !node.isHealed) {
        failOver(node, FAILOVER_MS);
      }
    }
    const links = network.listFaultyLinks(TOLERATED_DELAY_MS);
    if (links.length > 0 || nodes.some((node) => node.hasDiskFault || node.isLowOnSpace)) {
      this.#silentUntilMs = Math.max(this.#silentUntilMs, nowMs + RECOVERY_MS);
    }
    const voters = working.filter(isVoter);
    const core = findCore(voters, links);
    for (const link of links) {
      const ends = nodes.filter(({ name }) => name === link.from || name === link.to);
      if (ends.length < 2) continue;
      if (!ends.every(isVoter)) ends.filter((node) => !isVoter(node)).forEach(affect);
      // Traffic avoids a broken link, but not a slow one.
      else if (!link.isBroken) failOver(link, FAILOVER_MS, ends);
      else {
        // The core loses nothing but the node that such a link separates from it.
        const outside = ends.filter((node) => !core.includes(node));
        begin(link, FAILOVER_MS, outside.length > 0 ? outside : ends);
      }
    }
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
    if (injector.commits.isActive) failOver(injector.commits, FAILOVER_MS);
    if (injector.lastInstantFault) begin(injector.lastInstantFault, FAILOVER_MS);
    // A link stays with its relay for a while after the direct path has healed.
    const wasRelayed = this.#isRelayed;
    this.#isRelayed = core.some(isRelayed);
    const usesRelays = wasRelayed || this.#isRelayed ||
      core.some((a) => core.some((b) => a !== b && broken.some((link) => joins(link, a, b))));
    this.#sampleGroups(core, usesRelays);
    this.#ongoing = ongoing;
    this.#sampledMs = nowMs;
  }

  /** Applies rules 1 and 3. With relays, the traffic of any group may pass a faulty node. */
  #sampleGroups(core: readonly SimNode[], usesRelays: boolean): void {
    const { network: { scheduler: { nowMs } }, nodes } = this.#scene;
    this.#topology ??= nodes.map(({ process }) => process?.running?.node.topology)
      .find((topology) => topology?.isKnown);
    const byGroup: { node: SimNode; hosted: RunningReplica }[][] = [];
    for (const node of nodes) {
      for (const hosted of replicasOf([node])) {
        (byGroup[hosted.partition] ??= []).push({ node, hosted });
      }
    }
    const sound = core.filter((node) => this.isSound(node, nowMs));
    for (const { partition } of this.#topology?.map.partitions ?? []) {
      const group = this.#groups[partition] ??= new Group();
      const all = byGroup[partition] ?? [];
      const leading = all.filter(({ hosted }) => hosted.replica.isLeader);
      const [hosts, leaders] = [all, leading].map((some) => some.map(({ node }) => node));
      // A leader that hands over waits for its successor, which may be the faulty node.
      const isLed = leading.some(({ node, hosted }) =>
        core.includes(node) && hosted.replica.core.leadTransferee === 0
      );
      for (const { nodes: faulty, untilMs } of this.#failovers.values()) {
        const strikes = (now: readonly SimNode[], before: readonly SimNode[]) =>
          !faulty || usesRelays ||
          faulty.some((node) => now.includes(node) || before.includes(node));
        if (!isLed || strikes(leaders, group.leaders)) {
          group.untilMs = Math.max(group.untilMs, untilMs);
        }
        if (strikes(hosts, group.hosts)) {
          group.remoteUntilMs = Math.max(group.remoteUntilMs, untilMs);
        }
      }
      group.hasMajority = isMajority(
        all.filter(({ node }) => sound.includes(node)).map(({ hosted }) => hosted),
      );
      if (!group.hasMajority) group.struckMs = nowMs;
      else if (!isLed) group.leaderless.push({ atMs: nowMs, forMs: nowMs - this.#sampledMs });
      const isElecting = !isLed &&
        nowMs < Math.max(this.#struckMs, group.struckMs) + ELECTIONS_MS_MAX;
      if (!group.hasMajority || isElecting) group.untilMs = Math.max(group.untilMs, nowMs);
      if (group.untilMs >= nowMs) group.affectedMs += nowMs - this.#sampledMs;
      [group.hosts, group.leaders] = [hosts, leaders];
    }
  }

  #findFault(node: SimNode): "down" | "paused" | "leaving" | "disk" | "starting" | undefined {
    const { process } = node;
    if (!node.hasStarted) return "starting";
    if (process === undefined || process.stopping) return "down";
    if (process.incarnation.isPaused) return "paused";
    if (this.#scene.injector.leaving.has(node)) return "leaving";
    if (node.hasDiskFault || node.isLowOnSpace) return "disk";
    // The liveness checks bound the time that a start takes.
    if (this.#readyProcess.get(node) === process.number) return undefined;
    if (!process.running?.node.api.ready().ready) return "starting";
    this.#readyProcess.set(node, process.number);
    return undefined;
  }

  /** Forgets the faults so far, because the cluster has recovered from them. */
  clear(): void {
    this.sample();
    this.#failoverUntilMs = this.#struckMs = -Infinity;
    this.#failovers.clear();
    for (const group of this.#groups) {
      group.untilMs = group.remoteUntilMs = group.struckMs = -Infinity;
    }
    this.#untilMs.clear();
  }
}

/** Returns the time until which the requests for `group` through the node `name` are affected. */
function findEndMs({ untilMs, remoteUntilMs, hosts }: Group, name: string | undefined): number {
  return hosts.some((host) => host.name === name) ? untilMs : Math.max(untilMs, remoteUntilMs);
}

/** Returns the largest connected set of nodes if all its pairs are within two hops, or else none. */
export function findCore(
  nodes: readonly SimNode[],
  faulty: readonly DirectedLink[],
): readonly SimNode[] {
  if (faulty.length === 0) return nodes;
  const widen = (set: readonly SimNode[]) =>
    nodes.filter((a) => set.some((b) => !faulty.some((link) => joins(link, a, b))));
  const near = nodes.map((node) => widen(widen([node])));
  const core = near.reduce((a, b) => b.length > a.length ? b : a, []);
  return core.every((node) => near[nodes.indexOf(node)].length === core.length) ? core : [];
}

/** Returns whether `replicas` are a majority of their group's voters. */
function isMajority(replicas: readonly RunningReplica[]): boolean {
  if (replicas.length === 0) return false;
  const ids = replicas.map(({ replicaId }) => replicaId);
  const covers = (voters: readonly number[]) =>
    2 * voters.filter((id) => ids.includes(id)).length > voters.length;
  const newest = replicas.reduce((a, b) => b.replica.appliedIndex > a.replica.appliedIndex ? b : a);
  const { voters, votersOutgoing } = newest.replica.configuration.confState;
  return covers(voters) && (votersOutgoing.length === 0 || covers(votersOutgoing));
}
