// Backpressure at a follower, which decides alone which entries it takes, so that it can recover
// without help (invariant: follower-keeps-room). Voters, learners and read replicas share these
// rules:
//
// 1. A node that lacks room stops following the partitions that can do without it. To their groups,
//    it is like a dead node.
// 2. It keeps following the others, whose leaders reject growth. It catches up on them only until its
//    spare space is critical. It stops earlier if it can, to keep the room for its snapshots.
// 3. A paused replica would never see the deletions that make room. One partition at a time
//    therefore follows if its leader has shrunk enough. It requests the leader's snapshot before
//    the entries take the space that this snapshot needs.
//
// A node lacks room if its disk is short. A read replica also does if its memory is full or its
// disk has stopped, because no leader rejects writes for it (invariant: read-replicas-never-count).

import type { NodeId, PartitionId, ReplicaId } from "../../base/ids.ts";
import { reportsDamage } from "../../base/views/replica_trouble.ts";
import { fitsCatchUp, fitsCompactions, hasReached, type Wal } from "../../wal/mod.ts";
import { estimateSnapshotBytes } from "../hosting/hosted_replica.ts";
import type { MemoryGuard } from "../pressure/memory_guard.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import { requestSnapshot } from "../routing/snapshot_request.ts";
import { type MemberDisks, replacesInPlace } from "./member_disks.ts";
import { SHRUNK_SHARE } from "./snapshot_policy.ts";

/** Interval between comparisons with the leaders' sizes. */
const COMPARE_INTERVAL_MS = 250;
/** Interval between snapshot requests. */
const REQUEST_INTERVAL_MS = 2000;

interface ReportedReplica {
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
  readonly trouble?: string;
}

interface ReplicationPauseDeps extends NodeDeps {
  readonly isReadReplica: boolean;
  readonly wal: Wal;
  readonly memory: Pick<MemoryGuard, "isFull">;
  readonly memberDisks: MemberDisks;
  readonly queueGrowth: { readonly lacksRoom: boolean };
  readonly peerShortages: {
    readonly announcer: { announceDiskRoom(roomBytes: number | undefined): void };
  };
  /** Source of the members' reports, which are current only while something follows them. */
  readonly reportCollector: {
    follow(onChange: () => void): () => void;
    listLeaderSizes(): ReadonlyMap<PartitionId, number>;
    reports(): ReadonlyMap<NodeId, { readonly report: { replicas: readonly ReportedReplica[] } }>;
  };
}

/** The partition that a node follows although space is short, because that will free some. */
interface Shrinking {
  readonly partition: PartitionId;
  /** The unused space that its entries must leave. */
  readonly reservedBytes: number;
}

export class ReplicationPause {
  readonly #deps: ReplicationPauseDeps;
  /** Callback that ends the polling of reports, which lasts as long as the pause. */
  #stopPolling: (() => void) | undefined;
  #shrinking: Shrinking | undefined;
  /** The sizes of the partitions at their leaders, as of the last comparison. */
  #leaderSizes: ReadonlyMap<PartitionId, number> = new Map();
  #nextCompareMs = 0;
  #nextRequestMs = 0;

  constructor(deps: ReplicationPauseDeps) {
    this.#deps = deps;
  }

  /** The reason why this node cannot store further entries, or undefined if it can. */
  get cause(): string | undefined {
    const { isReadReplica, memory, wal } = this.#deps;
    if (isReadReplica && memory.isFull) return "the memory is full";
    if (this.#isShort || isReadReplica && wal.isExhausted) return "the disk is full";
    return isReadReplica && wal.diskStalled ? "the disk is stalled" : undefined;
  }

  get #isShort(): boolean {
    return hasReached(this.#deps.wal.space.roomState, "short");
  }

  /** Handles a shortage that arose since the last tick (invariant: space-counts-when-taken). */
  beforeAppend(): void {
    this.#deps.wal.space.measureIfDue();
    if (this.#isShort) this.tick();
  }

  /** Pauses or resumes the data partitions. Call on every tick. */
  tick(): void {
    const { clock, hosting, log, memberDisks, reportCollector, topology } = this.#deps;
    memberDisks.refresh();
    const { cause } = this;
    this.#tell();
    if (cause === undefined) return this.#resume();
    if (this.#stopPolling === undefined) {
      this.#stopPolling = reportCollector.follow(() => {});
      log.log("warn", "following only the partitions that need this node", {
        event: "replication.paused",
        reason: cause,
      });
    }
    const nowMs = clock.monotonicMs();
    if (nowMs >= this.#nextCompareMs) {
      this.#nextCompareMs = nowMs + COMPARE_INTERVAL_MS;
      this.#leaderSizes = reportCollector.listLeaderSizes();
      this.#shrinking = this.#findShrinking();
      if (this.#shrinking !== undefined) this.#makeRoomFor(this.#shrinking);
      memberDisks.damaged = this.#listDamaged();
    }
    const { dataPartitions } = topology.index;
    const others = dataPartitions.filter((one) => one !== this.#shrinking?.partition);
    const paused = others.filter((partition) => this.#isDispensable(partition));
    hosting.pause(paused);
    const behind = others.filter((partition) => !this.#mayCatchUp(partition));
    if (this.#shrinking && this.#lacksLogRoom(this.#shrinking)) {
      behind.push(this.#shrinking.partition);
    }
    hosting.pauseCatchUp(behind);
  }

  #mayCatchUp(partition: PartitionId): boolean {
    const { hosting, memberDisks, nodeId, topology, wal: { space } } = this.#deps;
    const entry = topology.map.partitions[partition];
    const ownBytes = hosting.data(partition)?.data.store.dataBytes ?? 0;
    const missingBytes = (this.#leaderSizes.get(partition) ?? Infinity) - ownBytes;
    if (space.roomState === "critical") {
      // The debt's space is given up only to a catch-up that can finish.
      const leftBytes = space.spareBytes - Math.max(0, missingBytes);
      if (space.thresholds.classify(leftBytes) === "critical") return false;
    } else if (fitsCatchUp(space, missingBytes)) return true;
    return replacesInPlace(entry.move, nodeId) || !memberDisks.hasRoomierMajority(entry);
  }

  /** Notifies the members of a shortage, which can begin before this node pauses. */
  #tell(): void {
    const { isReadReplica, peerShortages, queueGrowth: { lacksRoom }, wal: { space } } = this.#deps;
    if (!isReadReplica) {
      peerShortages.announcer.announceDiskRoom(lacksRoom ? space.roomBytes : undefined);
    }
  }

  /**
   * Returns whether a partition that has shrunk must do without its entries. A group that needs
   * this follower does not wait for a snapshot that has proved too large, as its watch history can
   * make it.
   */
  #lacksLogRoom({ partition, reservedBytes }: Shrinking): boolean {
    return this.#deps.wal.isExhausted ||
      this.#measureUnusedBytes() < reservedBytes &&
        (this.#isDispensable(partition) || this.#judgeOffer(partition) !== "too large");
  }

  /** Compares the unused space with the snapshot that the leader has last offered, if any. */
  #judgeOffer(partition: PartitionId): "may fit" | "needs the ballast" | "too large" {
    const { hosting, wal } = this.#deps;
    const missingBytes = hosting.snapshotTransfers.measureMissingBytes(partition);
    if (missingBytes === 0) return "may fit";
    return missingBytes <= wal.measurePreallocatedBytes() ? "needs the ballast" : "too large";
  }

  /** Returns the spare space, with the space that the WAL has preallocated and can give back. */
  #measureUnusedBytes(): number {
    const { wal } = this.#deps;
    return wal.space.spareBytes + wal.measurePreallocatedBytes();
  }

  /** Lets a partition that has shrunk catch up on a disk that has no room for its entries. */
  #makeRoomFor(shrinking: Shrinking): void {
    const { clock, hosting, wal } = this.#deps;
    if (!this.#lacksLogRoom(shrinking)) return;
    if (wal.isExhausted || this.#judgeOffer(shrinking.partition) === "needs the ballast") {
      wal.releasePreallocated();
    }
    const nowMs = clock.monotonicMs();
    if (!this.#lacksLogRoom(shrinking) || nowMs < this.#nextRequestMs) return;
    // A fresh offer can take three requests, and a group that needs this follower waits for it.
    const isAwaited = !wal.isExhausted && !this.#isDispensable(shrinking.partition);
    this.#nextRequestMs = nowMs + (isAwaited ? COMPARE_INTERVAL_MS : REQUEST_INTERVAL_MS);
    requestSnapshot(this.#deps, hosting.data(shrinking.partition)!.replica);
  }

  #resume(): void {
    if (this.#stopPolling === undefined) return;
    const { hosting, log, memberDisks } = this.#deps;
    this.#stopPolling();
    this.#stopPolling = this.#shrinking = undefined;
    memberDisks.damaged = new Map();
    hosting.pause([]);
    hosting.pauseCatchUp([]);
    log.log("info", "following all partitions again", { event: "replication.resumed" });
  }

  #findShrinking(): Shrinking | undefined {
    const { wal } = this.#deps;
    const { space } = wal;
    const freeBytes = space.freeBytes + wal.measurePreallocatedBytes();
    const fitting = this.#findMostShrunk(
      (leaderBytes, ownBytes, partition) =>
        leaderBytes < SHRUNK_SHARE * ownBytes &&
        space.thresholds.fitsSnapshot(this.#estimateFileBytes(partition, leaderBytes), freeBytes),
    );
    if (fitting !== undefined) {
      if (fitting === this.#shrinking?.partition) return this.#shrinking;
      // The entries get half of the space that the snapshot does not need.
      const leaderBytes = this.#leaderSizes.get(fitting)!;
      const fileBytes = this.#estimateFileBytes(fitting, leaderBytes);
      const neededBytes = space.thresholds.findSnapshotSpace(fileBytes);
      return { partition: fitting, reservedBytes: (neededBytes + this.#measureUnusedBytes()) / 2 };
    }
    // Compaction frees space after any deletion, and a tiered partition may be far larger than the
    // free space. Catching up from the log must leave the space that compaction needs.
    const canCompact = space.isTiered && fitsCompactions(space, 1);
    const partition = canCompact || !this.#isShort ? this.#findMostShrunk() : undefined;
    return partition === undefined ? undefined : { partition, reservedBytes: 0 };
  }

  /** Returns the partition that would free the most by catching up, filtered by `qualifies`. */
  #findMostShrunk(
    qualifies?: (leaderBytes: number, ownBytes: number, partition: PartitionId) => boolean,
  ): PartitionId | undefined {
    const { hosting } = this.#deps;
    let best: PartitionId | undefined;
    let bestGainBytes = 0;
    for (const [partition, dataBytes] of this.#leaderSizes) {
      const ownBytes = hosting.data(partition)?.data.store.dataBytes ?? 0;
      const gainBytes = ownBytes - dataBytes;
      if (gainBytes <= bestGainBytes) continue;
      if (qualifies?.(dataBytes, ownBytes, partition) === false) continue;
      best = partition;
      bestGainBytes = gainBytes;
    }
    return best;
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
      for (const { partition, replicaId } of report.replicas.filter(reportsDamage)) {
        damaged.set(partition, new Set(damaged.get(partition)).add(replicaId));
      }
    }
    return damaged;
  }

  /** Returns whether this node has a follower of the partition that the group can do without. */
  #isDispensable(partition: PartitionId): boolean {
    const { hosting, isReadReplica, memberDisks, nodeId, topology } = this.#deps;
    if (isReadReplica) return true;
    if (hosting.data(partition)?.replica.isLeader !== false) return false;
    const entry = topology.map.partitions[partition];
    return !replacesInPlace(entry.move, nodeId) && memberDisks.hasMajority(entry);
  }
}
