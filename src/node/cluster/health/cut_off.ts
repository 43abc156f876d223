// Detects that this node is cut off: it reaches no majority of any data partition, so it can serve
// only stale reads (invariant: cut-off-is-one-state). The detector uses peer links and not Raft, so
// it works alike for quiesced groups, read replicas and partitions without a local replica.

import { META_PARTITION, type NodeId, type PartitionId } from "../../../base/ids.ts";
import {
  intendedVoters,
  listVotingNodes,
  type PartitionEntry,
  type ReplicaRef,
} from "../../../partition/mod.ts";
import {
  KEEPALIVE_STALL_MS,
  KEEPALIVE_TIMEOUT_MS,
  type Transport,
} from "../../../transport/mod.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import { timeoutMultiplier } from "../../timeout_multiplier.ts";
import type { LinkCosts } from "./link_costs.ts";

/**
 * Time from the last packet of a majority until the node is cut off. The links take the first part
 * to time out, and the rest lets them reconnect or find a relay.
 */
const CUT_OFF_AFTER_MS = 3200;

interface CutOffDeps extends Pick<NodeDeps, "clock" | "log" | "nodeId" | "topology" | "leaders"> {
  readonly transport: Pick<Transport, "isUsable">;
  readonly linkCosts: Pick<LinkCosts, "reaches">;
}

export class CutOffDetector {
  readonly #deps: CutOffDeps;
  readonly #listeners = new Set<(isCutOff: boolean) => void>();
  #isCutOff = false;
  /**
   * Recent time without a majority, by partition. It drains instead of being reset, because a new
   * link seems to lead to a majority until the peer has announced its broken links.
   */
  readonly #lackingMs = new Map<PartitionId, number>();
  /** The partitions whose majority has been out of reach for `CUT_OFF_AFTER_MS`. */
  readonly #lost = new Set<PartitionId>();
  /**
   * Whether another node is likely to reach more partitions, because this one reaches neither the
   * meta group's majority nor most of the members.
   */
  #isInMinority = false;
  #tickedMs = Infinity;

  constructor(deps: CutOffDeps) {
    this.#deps = deps;
  }

  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  /** Implements `KvService.isCutOffFrom`. */
  isCutOffFrom(partitions: readonly PartitionId[]): boolean {
    const isLost = (partition: PartitionId) => this.#lost.has(partition);
    return this.#isInMinority ? partitions.some(isLost) : partitions.every(isLost);
  }

  /** Returns whether a request for the partition's leader should fail instead of waiting. */
  rejects(partition: PartitionId): boolean {
    return this.#isCutOff || this.#lost.has(META_PARTITION) && this.#lost.has(partition);
  }

  /** Calls `listener` after each change of `isCutOff`. Returns a function that unregisters it. */
  onChange(listener: (isCutOff: boolean) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Updates the state. Call on every tick. */
  tick(): void {
    const { clock, leaders, nodeId, topology, transport } = this.#deps;
    const nowMs = clock.monotonicMs();
    // A pause of this process breaks its links, and leaves it no time to dial them again.
    const elapsedMs = Math.max(0, Math.min(KEEPALIVE_STALL_MS, nowMs - this.#tickedMs));
    this.#tickedMs = nowMs;
    const { index, map: { partitions } } = topology;
    const isMeshed = listVotingNodes(topology.map).values()
      .every((to) => to === nodeId || transport.isUsable(to));
    if (!topology.isKnown || isMeshed && this.#lackingMs.size === 0) return;
    const graceMs = CUT_OFF_AFTER_MS - KEEPALIVE_TIMEOUT_MS * timeoutMultiplier(topology.map);
    const isSetReached: boolean[] = [];
    for (const entry of partitions) {
      const { partition } = entry;
      const set = index.replicaSets[partition];
      const isReached = (isSetReached[set] ??= this.#reachesMajority(entry.replicas)) ||
        this.#reachesMoved(entry);
      const beforeMs = this.#lackingMs.get(partition) ?? 0;
      const lackingMs = Math.min(graceMs, beforeMs + (isReached ? -elapsedMs : elapsedMs));
      if (lackingMs > 0) this.#lackingMs.set(partition, lackingMs);
      else this.#lackingMs.delete(partition);
      if (isReached) this.#lost.delete(partition);
      else if (lackingMs === graceMs && !this.#lost.has(partition)) {
        this.#lost.add(partition);
        leaders.changed();
      }
    }
    this.#isInMinority = this.#lost.has(META_PARTITION) && !this.#reachesMostMembers();
    this.#set(index.dataPartitions.every((partition) => this.#lost.has(partition)));
  }

  /** Counts the members that hold a voter, which leaves out dead ones that have been replaced. */
  #reachesMostMembers(): boolean {
    const { linkCosts, nodeId, topology } = this.#deps;
    const replicas = topology.map.partitions.flatMap((entry) => entry.replicas);
    const members = [...new Set(replicas.map((replica) => replica.nodeId))];
    return 2 * members.filter((to) => linkCosts.reaches(nodeId, to)).length > members.length;
  }

  /** Checks the voters after a move, which a group can complete before the map records it. */
  #reachesMoved(entry: PartitionEntry): boolean {
    return entry.move !== undefined && this.#reachesMajority(intendedVoters(entry));
  }

  /** Returns whether this node reaches a voter that could lead, which may be the node itself. */
  #reachesMajority(voters: readonly ReplicaRef[]): boolean {
    const { linkCosts, nodeId } = this.#deps;
    const countReached = (from: NodeId) =>
      voters.filter((voter) => linkCosts.reaches(from, voter.nodeId)).length;
    return voters.some((voter) =>
      linkCosts.reaches(nodeId, voter.nodeId) && 2 * countReached(voter.nodeId) > voters.length
    );
  }

  #set(isCutOff: boolean): void {
    if (isCutOff === this.#isCutOff) return;
    this.#isCutOff = isCutOff;
    const { log } = this.#deps;
    if (isCutOff) {
      log.log("warn", "this node reaches no majority, and serves only stale reads", {
        event: "node.cut_off",
      });
    } else log.log("info", "this node reaches a majority again", { event: "node.reconnected" });
    for (const listener of [...this.#listeners]) listener(isCutOff);
  }
}
