// Keeps a node whose disk is short of space from filling it, so that it can recover by itself
// (invariant: follower-keeps-room). Each node decides from the room that the members gossip,
// and from the notification that a member sends as soon as it is short.
//
// - If a partition has a majority with room, a follower without room stops following it. To the
//   group, it is then like a dead voter. A read replica stops following all partitions.
// - Otherwise the group needs that follower, which keeps following. The leader then rejects the
//   writes that grow the data, so that the deletes can be committed.
// - A move's target is not needed while it is a learner. Only the leader knows that for certain, so
//   it sends nothing to a short target that would keep following, and the move stalls.
// - A follower that is behind catches up only until its disk is critical. The exception is
//   one partition at a time that has shrunk enough to free space. It asks for the leader's snapshot
//   if only the log's last space is left. While its group can do without this follower, it also
//   does so before the entries take the room that a snapshot needs.
//
// A tiered node is also short at its disk reserve, because it cannot evict what it would apply.

import type { NodeId, PartitionId, ReplicaId } from "../../base/ids.ts";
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
import { estimateSnapshotBytes } from "../hosting/hosted_replica.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import { requestSnapshot } from "../routing/snapshot_request.ts";
import { COMPARE_INTERVAL_MS, findShrinking, type LeaderSizes } from "./replication_pause.ts";
import { SHRUNK_SHARE } from "./snapshot_policy.ts";

/** Interval between polls of the members' disks, and between snapshot requests, in a shortage. */
const POLL_INTERVAL_MS = 2000;

interface ReportedReplica {
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
  readonly trouble?: string;
}

interface DiskShortageDeps extends NodeDeps {
  readonly wal: Pick<
    Wal,
    | "space"
    | "isExhausted"
    | "noteDeclined"
    | "measurePreallocatedBytes"
    | "releasePreallocated"
  >;
  readonly liveness: { findDiskFreeBytes(nodeId: NodeId): number | undefined };
  readonly memberPolls: { poll(nodeId: NodeId): void; isStalled(nodeId: NodeId): boolean };
  readonly memoryUpdates: {
    readonly heardCount: number;
    pausesAtReserve(nodeId: NodeId): boolean;
    isShortOfDisk(nodeId: NodeId): boolean;
    tellDiskShortage(isShort: boolean): void;
  };
  readonly reportCollector: LeaderSizes & {
    reports(): ReadonlyMap<NodeId, { readonly report: { replicas: readonly ReportedReplica[] } }>;
  };
}

/** The partition that a node follows although space is short, because that will free some. */
interface Shrinking {
  readonly partition: PartitionId;
  /** The spare space that its entries must leave. */
  readonly reservedBytes: number;
}

/** Returns whether a move replaces a damaged replica, in the space that its files have freed. */
function replacesInPlace(move: Move | undefined, nodeId: NodeId): boolean {
  const isThere = (ref: ReplicaRef) => ref.nodeId === nodeId;
  return move !== undefined && move.adding.some(isThere) && move.removing.some(isThere);
}

export class DiskShortage {
  readonly #deps: DiskShortageDeps;
  /** The members that are short of space, which may include this node. */
  #short: ReadonlySet<NodeId> = new Set();
  /** Callback that ends the polling of reports, which lasts as long as this node's shortage. */
  #stopPolling: (() => void) | undefined;
  #shrinking: Shrinking | undefined;
  /** The damaged replicas, which only a node that is short of space learns of. */
  #status: ClusterStatus = ALL_HEALTHY;
  #nextCompareMs = 0;
  #nextPollMs = 0;
  #nextRequestMs = 0;
  /** Number of notifications that `#short` reflects. */
  #heardCount = 0;

  constructor(deps: DiskShortageDeps) {
    this.#deps = deps;
  }

  /** Whether this node was short of space at the last tick. */
  get isShort(): boolean {
    return this.#stopPolling !== undefined;
  }

  get shortMembers(): ReadonlySet<NodeId> {
    this.#heedNotifications();
    return this.#short;
  }

  /** Measures the disk if its state may have changed, and returns whether it is short. */
  measureIsShort(): boolean {
    const { space } = this.#deps.wal;
    space.measureIfDue();
    return hasReached(space.roomState, "short");
  }

  /** Returns the state of the worst short voter if the partition needs one, and otherwise `ok`. */
  findNeededState(partition: PartitionId): DiskState {
    this.#heedNotifications();
    if (this.#short.size === 0) return "ok";
    const entry = this.#deps.topology.map.partitions[partition];
    if (entry === undefined) return "ok";
    const short = this.#listVoterSets(entry).flat()
      .filter(({ nodeId }) => this.#short.has(nodeId) && !this.isShortTarget(partition, nodeId));
    if (short.length === 0 || this.#hasMajority(entry)) return "ok";
    return short.some(({ nodeId }) => this.#findState(nodeId) === "critical")
      ? "critical"
      : "short";
  }

  /**
   * Returns whether the node is a move's short target that takes itself for needed, although it has
   * no vote yet. Any other target decides for itself whether it has room.
   */
  isShortTarget(partition: PartitionId, nodeId: NodeId): boolean {
    this.#heedNotifications();
    if (!this.#short.has(nodeId)) return false;
    const { hosting, topology } = this.#deps;
    const entry = topology.map.partitions[partition];
    const move = entry?.move;
    const target = move?.adding.find((ref) => ref.nodeId === nodeId);
    const replica = hosting.data(partition)?.replica;
    if (target === undefined || !replica?.isLeader || replacesInPlace(move, nodeId)) return false;
    const { voters, votersOutgoing } = replica.configuration.confState;
    return ![...voters, ...votersOutgoing].includes(target.replicaId) && !this.#hasMajority(entry);
  }

  /** Pauses or resumes the data partitions. Call on every tick, and before appends when short. */
  tick(): void {
    const { clock, hosting, log, nodeId, reportCollector, topology, wal } = this.#deps;
    this.#findShortMembers();
    if (this.#short.size > 0) this.#pollDisks();
    if (!this.#short.has(nodeId)) return this.#resume();
    if (this.#stopPolling === undefined) {
      this.#stopPolling = reportCollector.follow(() => {});
      this.#tell(true);
      log.log("warn", "disk space is short: following only the partitions that need this node", {
        event: "replication.paused",
        reason: "the disk is full",
      });
    }
    const nowMs = clock.monotonicMs();
    if (nowMs >= this.#nextCompareMs) {
      this.#nextCompareMs = nowMs + COMPARE_INTERVAL_MS;
      this.#shrinking = this.#findShrinking();
      if (this.#shrinking !== undefined) this.#makeRoomFor(this.#shrinking);
      this.#status = { ...ALL_HEALTHY, damaged: this.#listDamaged() };
    }
    const { dataPartitions } = topology.index;
    const others = dataPartitions.filter((one) => one !== this.#shrinking?.partition);
    const paused = others.filter((partition) => this.#isDispensable(partition));
    hosting.pause(paused);
    const behind = wal.space.roomState === "critical" ? [...others] : [];
    if (this.#shrinking && this.#lacksLogRoom(this.#shrinking)) {
      behind.push(this.#shrinking.partition);
    }
    hosting.pauseCatchUp(behind);
    if (paused.length > 0) wal.noteDeclined();
  }

  /** Notifies the leaders, unless they must ignore this node (invariant: read-replicas-never-count). */
  #tell(isShort: boolean): void {
    const { memoryUpdates, nodeId, topology } = this.#deps;
    if (!topology.isReadReplica(nodeId)) memoryUpdates.tellDiskShortage(isShort);
  }

  #findShortMembers(): void {
    const { memoryUpdates, topology } = this.#deps;
    this.#heardCount = memoryUpdates.heardCount;
    const members = topology.map.members.map((member) => member.nodeId);
    this.#short = new Set(members.filter((member) => this.#isShort(member)));
  }

  /** Makes a notification count for the next proposal, instead of at the next tick. */
  #heedNotifications(): void {
    if (this.#heardCount !== this.#deps.memoryUpdates.heardCount) this.#findShortMembers();
  }

  /**
   * Returns whether a partition that has shrunk must do without its entries. A group that needs
   * this follower cannot wait for a snapshot, which may never fit because of its watch history.
   */
  #lacksLogRoom({ partition, reservedBytes }: Shrinking): boolean {
    const { wal } = this.#deps;
    return wal.isExhausted ||
      wal.space.spareBytes < reservedBytes && this.#isDispensable(partition);
  }

  /** Lets a partition that has shrunk catch up on a disk that has no room for its entries. */
  #makeRoomFor(shrinking: Shrinking): void {
    const { clock, hosting, wal } = this.#deps;
    if (!this.#lacksLogRoom(shrinking)) return;
    wal.releasePreallocated();
    const nowMs = clock.monotonicMs();
    if (!this.#lacksLogRoom(shrinking) || nowMs < this.#nextRequestMs) return;
    this.#nextRequestMs = nowMs + POLL_INTERVAL_MS;
    requestSnapshot(this.#deps, hosting.data(shrinking.partition)!.replica);
  }

  #resume(): void {
    if (this.#stopPolling === undefined) return;
    const { hosting, log } = this.#deps;
    this.#tell(false);
    this.#stopPolling();
    this.#stopPolling = this.#shrinking = undefined;
    this.#status = ALL_HEALTHY;
    hosting.pause([]);
    hosting.pauseCatchUp([]);
    log.log("info", "following all partitions again", { event: "replication.resumed" });
  }

  /** Keeps the knowledge of stalled disks current, which a healthy cluster does not poll for. */
  #pollDisks(): void {
    const { clock, memberPolls, nodeId, topology, transport } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#nextPollMs) return;
    this.#nextPollMs = nowMs + POLL_INTERVAL_MS;
    const shared = topology.map.partitions
      .map((entry) => [...entry.replicas, ...entry.move?.adding ?? []].map((ref) => ref.nodeId))
      .filter((hosts) => hosts.includes(nodeId) && hosts.some((host) => this.#short.has(host)));
    for (const other of new Set(shared.flat())) {
      if (other !== nodeId && transport.isUp(other)) memberPolls.poll(other);
    }
  }

  #findShrinking(): Shrinking | undefined {
    const { reportCollector, wal } = this.#deps;
    const { space } = wal;
    const freeBytes = space.freeBytes + (wal.isExhausted ? wal.measurePreallocatedBytes() : 0);
    const fitting = findShrinking(
      this.#deps,
      (leaderBytes, ownBytes, partition) =>
        leaderBytes < SHRUNK_SHARE * ownBytes &&
        space.thresholds.fitsSnapshot(this.#estimateFileBytes(partition, leaderBytes), freeBytes),
    );
    if (fitting !== undefined) {
      if (fitting === this.#shrinking?.partition) return this.#shrinking;
      // The entries get half of the space that the snapshot does not need.
      const leaderBytes = reportCollector.listLeaderSizes().get(fitting)!;
      const fileBytes = this.#estimateFileBytes(fitting, leaderBytes);
      return { partition: fitting, reservedBytes: (fileBytes + space.spareBytes) / 2 };
    }
    // Compaction frees space after any deletion, and a tiered partition may be far larger than the
    // free space. Catching up from the log must leave the space that compaction needs.
    const canCompact = space.extraReserveBytes > 0 &&
      space.thresholds.classify(space.roomBytes) !== "critical";
    const partition = canCompact ? findShrinking(this.#deps) : undefined;
    return partition === undefined ? undefined : { partition, reservedBytes: 0 };
  }

  /** Converts a size in memory, which includes the indexes, to the size of its snapshot. */
  #estimateFileBytes(partition: PartitionId, dataBytes: number): number {
    const hosted = this.#deps.hosting.data(partition)!;
    const { snapshotBytes } = hosted.machine.store;
    return snapshotBytes === 0
      ? dataBytes
      : dataBytes * estimateSnapshotBytes(hosted) / snapshotBytes;
  }

  #listDamaged(): Map<PartitionId, Set<ReplicaId>> {
    const damaged = new Map<PartitionId, Set<ReplicaId>>();
    for (const { report } of this.#deps.reportCollector.reports().values()) {
      for (const { partition, replicaId, trouble } of report.replicas) {
        if (!trouble?.startsWith("corrupt")) continue;
        damaged.set(partition, new Set(damaged.get(partition)).add(replicaId));
      }
    }
    return damaged;
  }

  /**
   * Returns the state of a member's disk. Gossip can miss the moment at which a shortage began, so
   * another member counts as short up to the room at which it would resume.
   */
  #findState(member: NodeId): DiskState {
    const { liveness, nodeId, wal: { space } } = this.#deps;
    if (member === nodeId) return space.roomState;
    return space.thresholds.classify(liveness.findDiskFreeBytes(member) ?? Infinity, "short");
  }

  #isShort(member: NodeId): boolean {
    const { memoryUpdates } = this.#deps;
    if (memoryUpdates.pausesAtReserve(member) || memoryUpdates.isShortOfDisk(member)) return true;
    return hasReached(this.#findState(member), "short");
  }

  /** Returns whether this node has a follower of the partition that the group can do without. */
  #isDispensable(partition: PartitionId): boolean {
    const { hosting, topology } = this.#deps;
    if (topology.isReadReplica(this.#deps.nodeId)) return true;
    if (hosting.data(partition)?.replica.isLeader !== false) return false;
    const entry = topology.map.partitions[partition];
    return !replacesInPlace(entry.move, this.#deps.nodeId) && this.#hasMajority(entry);
  }

  /** Returns whether the voters with room can commit by themselves, before and after any move. */
  #hasMajority(entry: PartitionEntry): boolean {
    const { memberPolls, nodeId: own, transport } = this.#deps;
    const lost = lostVoters(entry, this.#status);
    const isAble = ({ nodeId, replicaId }: ReplicaRef) =>
      !this.#short.has(nodeId) && (nodeId === own || transport.isUsable(nodeId)) &&
      !memberPolls.isStalled(nodeId) && !lost.includes(replicaId);
    return this.#listVoterSets(entry)
      .every((voters) => 2 * voters.filter(isAble).length > voters.length);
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
