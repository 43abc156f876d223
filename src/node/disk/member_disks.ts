// The disk states of the members, and what follows from them for each partition. Every member
// publishes one number, its room, which the table of `wal/disk_state.ts` turns into a state.
//
// A partition needs a short voter unless the voters with room can commit by themselves.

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
  readonly memoryUpdates: {
    readonly heardCount: number;
    findDiskRoomBytes(nodeId: NodeId): number | undefined;
  };
}

/** Returns whether a move replaces a damaged replica, in the space that its files have freed. */
export function replacesInPlace(move: Move | undefined, nodeId: NodeId): boolean {
  const isThere = (ref: ReplicaRef) => ref.nodeId === nodeId;
  return move !== undefined && move.adding.some(isThere) && move.removing.some(isThere);
}

export class MemberDisks {
  /** The damaged replicas, which only a node that is short of space learns of. */
  damaged: ClusterStatus["damaged"] = ALL_HEALTHY.damaged;
  readonly #deps: MemberDisksDeps;
  #short: ReadonlySet<NodeId> = new Set();
  /** Number of notifications that `#short` reflects. */
  #heardCount = 0;

  constructor(deps: MemberDisksDeps) {
    this.#deps = deps;
  }

  /** The members that are short of space, which may include this node. */
  get shortMembers(): ReadonlySet<NodeId> {
    // A notification counts for the next proposal, instead of at the next tick.
    if (this.#heardCount !== this.#deps.memoryUpdates.heardCount) this.refresh();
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

  /** Reads the members' rooms again. */
  refresh(): void {
    const { memoryUpdates, topology } = this.#deps;
    this.#heardCount = memoryUpdates.heardCount;
    const members = topology.map.members.map((member) => member.nodeId);
    this.#short = new Set(members.filter((id) => hasReached(this.#findState(id), "short")));
  }

  /** Returns `ok`, or if a short voter is needed, the state of the worst one that takes entries. */
  findNeededState(partition: PartitionId): DiskState {
    if (this.shortMembers.size === 0) return "ok";
    const entry = this.#deps.topology.map.partitions[partition];
    if (entry === undefined) return "ok";
    const short = this.#listVoterSets(entry).flat()
      .filter(({ nodeId }) => this.#short.has(nodeId) && !this.isUnfitTarget(partition, nodeId));
    if (short.length === 0 || this.hasMajority(entry)) return "ok";
    const isCritical = (nodeId: NodeId) => this.#findState(nodeId) === "critical";
    const isSpared = (ref: ReplicaRef) =>
      this.#isLeftBehind(partition, ref) && this.hasMajority(entry, (other) => !isCritical(other));
    return short.some((ref) => isCritical(ref.nodeId) && !isSpared(ref)) ? "critical" : "short";
  }

  /** Returns whether a follower lacks committed entries. If it is critical, it then takes none. */
  #isLeftBehind(partition: PartitionId, { replicaId }: ReplicaRef): boolean {
    const core = this.#deps.hosting.data(partition)?.replica.core;
    const progress = core?.status().progress.find(({ id }) => id === replicaId);
    return progress !== undefined && progress.next <= core!.committed;
  }

  /** Returns whether the voters with more room than this node can commit by themselves. */
  hasRoomierMajority(entry: PartitionEntry): boolean {
    const { roomBytes } = this.#deps.wal.space;
    return this.hasMajority(entry, (member) => this.#findRoomBytes(member) > roomBytes);
  }

  /** Returns whether the node is a move's short learner, which the group would need as a voter. */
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
   * Returns whether the voters with room, and the short ones that `counts` selects, can commit by
   * themselves, before and after any move.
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
   * Returns the state of a member's disk. Gossip can miss the moment at which a shortage began, so
   * another member counts as short up to the room at which it would resume.
   */
  #findState(member: NodeId): DiskState {
    const { nodeId, wal: { space } } = this.#deps;
    if (member === nodeId) return space.roomState;
    return space.thresholds.classify(this.#findRoomBytes(member), "short");
  }

  #findRoomBytes(member: NodeId): number {
    const { liveness, memoryUpdates, nodeId, wal } = this.#deps;
    if (member === nodeId) return wal.space.roomBytes;
    return Math.min(
      memoryUpdates.findDiskRoomBytes(member) ?? Infinity,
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
