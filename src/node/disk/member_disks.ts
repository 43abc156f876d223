// Tracks each member's disk state and its effect on each partition. Every member publishes its
// usable free space (`roomBytes`), which the table in `wal/disk_state.ts` maps to a state.
//
// A member is "short" in the state `short` or a worse state. A partition needs its short voters
// unless the other voters form a quorum.

import type { NodeId, PartitionId } from "../../base/ids.ts";
import {
  ALL_HEALTHY,
  type ClusterStatus,
  intendedVoters,
  lostVoters,
  type Move,
  type PartitionEntry,
  type ReplicaRef,
} from "../../partition/mod.ts";
import { type DiskState, hasReached, type Wal } from "../../wal/mod.ts";
import type { NodeDeps } from "../routing/node_deps.ts";

interface MemberDisksDeps extends NodeDeps {
  readonly wal: Pick<Wal, "space">;
  readonly liveness: { findDiskFreeBytes(nodeId: NodeId): number | undefined };
  readonly memberPolls: { isStalled(nodeId: NodeId): boolean };
  readonly peerShortages: {
    readonly receivedCount: number;
    findDiskRoomBytes(nodeId: NodeId): number | undefined;
  };
}

/** Returns whether a move replaces a damaged replica, in the space that its files have freed. */
export function replacesInPlace(move: Move | undefined, nodeId: NodeId): boolean {
  const isThere = (ref: ReplicaRef) => ref.nodeId === nodeId;
  return move !== undefined && move.adding.some(isThere) && move.removing.some(isThere);
}

export class MemberDisks {
  /** The cluster's damaged replicas. Only a node that is short of space fetches this list. */
  damaged: ClusterStatus["damaged"] = ALL_HEALTHY.damaged;
  readonly #deps: MemberDisksDeps;
  #short: ReadonlySet<NodeId> = new Set();
  /** Number of notifications that `#short` reflects. */
  #receivedCount = 0;

  constructor(deps: MemberDisksDeps) {
    this.#deps = deps;
  }

  /** The members that are short of space, which may include this node. */
  get shortMembers(): ReadonlySet<NodeId> {
    // Refresh here, so that a notification affects the next proposal without waiting for a tick.
    if (this.#receivedCount !== this.#deps.peerShortages.receivedCount) this.refresh();
    return this.#short;
  }

  /** Whether a partition of this node has a short member, so that a stalled disk matters. */
  get sharesShortage(): boolean {
    const { nodeId, topology } = this.#deps;
    return this.shortMembers.size > 0 && topology.map.partitions.some((entry) => {
      const hosts = [...entry.replicas, ...entry.move?.adding ?? []].map((ref) => ref.nodeId);
      return hosts.includes(nodeId) && hosts.some((host) => this.#short.has(host));
    });
  }

  /** Recomputes the set of short members from their latest free space. */
  refresh(): void {
    const { peerShortages, topology } = this.#deps;
    this.#receivedCount = peerShortages.receivedCount;
    const members = topology.map.members.map((member) => member.nodeId);
    this.#short = new Set(members.filter((id) => hasReached(this.#findState(id), "short")));
  }

  /**
   * Returns `ok` if the partition needs no short voter. Otherwise returns the worst state among
   * the short voters that still accept entries.
   */
  findNeededState(partition: PartitionId): DiskState {
    if (this.shortMembers.size === 0) return "ok";
    const entry = this.#deps.topology.map.partitions[partition];
    if (entry === undefined) return "ok";
    const short = this.#listVoterSets(entry).flat()
      .filter(({ nodeId }) => this.#short.has(nodeId) && !this.isUnfitTarget(partition, nodeId));
    if (short.length === 0 || this.hasMajority(entry)) return "ok";
    const { thresholds } = this.#deps.wal.space;
    const classify = (nodeId: NodeId) => thresholds.classifyShortage(this.#findRoomBytes(nodeId));
    const isSpared = (ref: ReplicaRef) =>
      this.#isLeftBehind(partition, ref) &&
      this.hasMajority(entry, (other) => classify(other) !== "critical");
    if (short.some((ref) => classify(ref.nodeId) === "critical" && !isSpared(ref))) {
      return "critical";
    }
    return short.every(({ nodeId }) => classify(nodeId) === "low") ? "low" : "short";
  }

  /** Returns whether a follower lacks committed entries. On a critical disk, it accepts no more. */
  #isLeftBehind(partition: PartitionId, { replicaId }: ReplicaRef): boolean {
    const core = this.#deps.hosting.data(partition)?.replica.core;
    const progress = core?.status().progress.find(({ id }) => id === replicaId);
    return progress !== undefined && progress.next <= core!.committed;
  }

  /** Returns whether the voters that have more free space than this node form a quorum. */
  hasRoomierMajority(entry: PartitionEntry): boolean {
    const { roomBytes } = this.#deps.wal.space;
    return this.hasMajority(entry, (member) => this.#findRoomBytes(member) > roomBytes);
  }

  /** Returns whether a move is adding this short node, and the group would depend on its vote. */
  isUnfitTarget(partition: PartitionId, nodeId: NodeId): boolean {
    if (!this.shortMembers.has(nodeId)) return false;
    const { hosting, topology } = this.#deps;
    const entry = topology.map.partitions[partition];
    const move = entry?.move;
    const target = move?.adding.find((ref) => ref.nodeId === nodeId);
    const replica = hosting.data(partition)?.replica;
    if (target === undefined || !replica || replacesInPlace(move, nodeId)) return false;
    const { voters, votersOutgoing } = replica.configuration.confState;
    return ![...voters, ...votersOutgoing].includes(target.replicaId) && !this.hasMajority(entry);
  }

  /**
   * Returns whether the healthy voters that are not short form a quorum, both before and after any
   * move. Short voters for which `counts` returns true are included.
   */
  hasMajority(entry: PartitionEntry, counts?: (short: NodeId) => boolean): boolean {
    const { memberPolls, nodeId: own, transport } = this.#deps;
    const lost = lostVoters(entry, { ...ALL_HEALTHY, damaged: this.damaged });
    const isAble = ({ nodeId, replicaId }: ReplicaRef) =>
      (!this.#short.has(nodeId) || counts?.(nodeId)) &&
      (nodeId === own || transport.isUsable(nodeId)) &&
      !memberPolls.isStalled(nodeId) && !lost.includes(replicaId);
    return this.#listVoterSets(entry)
      .every((voters) => 2 * voters.filter(isAble).length > voters.length);
  }

  /**
   * Returns the state of a member's disk. Gossip can miss the start of a shortage, so a peer counts
   * as short until its free space reaches the threshold at which it would resume.
   */
  #findState(member: NodeId): DiskState {
    const { nodeId, wal: { space } } = this.#deps;
    if (member === nodeId) return space.roomState;
    return space.thresholds.classify(this.#findRoomBytes(member), "short");
  }

  #findRoomBytes(member: NodeId): number {
    const { liveness, peerShortages, nodeId, wal } = this.#deps;
    if (member === nodeId) return wal.space.roomBytes;
    return Math.min(
      peerShortages.findDiskRoomBytes(member) ?? Infinity,
      liveness.findDiskFreeBytes(member) ?? Infinity,
    );
  }

  /** Returns the voters before and after any move. The group may be ahead of the map. */
  #listVoterSets(entry: PartitionEntry): (readonly ReplicaRef[])[] {
    const intended = intendedVoters(entry);
    const known = this.#deps.hosting.data(entry.partition)?.replica.configuration.confState;
    const hasMoved = known?.votersOutgoing.length === 0 &&
      known.voters.length === intended.length &&
      intended.every(({ replicaId }) => known.voters.includes(replicaId));
    return hasMoved ? [intended] : [entry.replicas, intended];
  }
}
