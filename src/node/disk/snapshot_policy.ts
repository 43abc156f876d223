// Decides which of a node's groups take a snapshot, so that the shared WAL stays short. It treats
// images and checkpoints alike. A group also takes a snapshot independently of this policy, at
// `--snapshot-log-bytes` (`replica/snapshotting.ts`).
//
// The WAL's size limit grows with the snapshots, because otherwise all data would be rewritten for
// every `LOG_SIZE_BYTES_MAX` of writes. It shrinks to what the disk has room for. Three rules
// apply:
//
// 1. The groups take turns, so that a restart replays about half of a round's log.
// 2. The groups that pin the oldest segment release it at the limit, or earlier if that is cheap.
//    A group that cannot take a snapshot is relogged instead (invariant: wal-is-bounded).
// 3. While the room or the slack is low, the node cleans up as soon as that frees enough. Nothing
//    else would trigger it, because rejected writes do not grow the log.

import type { PartitionId } from "../../base/ids.ts";
import { LOG_SIZE_BYTES_MAX, WAL_SEGMENT_SIZE_BYTES } from "../../base/limits.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaSpace, Wal } from "../../wal/mod.ts";
import { type HostedReplica, measureSpace } from "../hosting/hosted_replica.ts";

/** Interval between checks. */
const INTERVAL_TICKS = 5;
/** Interval between checks of a WAL that is below its limit, on a disk with space. */
const IDLE_INTERVAL_TICKS = 40;
/** Fixed cost of a snapshot (creating and syncing its file), expressed as bytes written. */
const SNAPSHOT_COST_BYTES = 1024 * 1024;
/** Fraction of the WAL's size that snapshots may cost to be taken before it reaches its limit. */
const EARLY_SNAPSHOTS_SHARE = 1 / 8;
/**
 * Log between two snapshots of a partition, as a fraction of the snapshot's size. A higher value
 * writes fewer snapshots, but a restart has more to replay.
 */
const LOG_PER_SNAPSHOT_SHARE = 3 / 4;
/** Fraction of its room on disk that the WAL may fill. It grows on while snapshots are written. */
const ROOM_SHARE = 2 / 3;
/** Fraction of its last snapshot below which a group has shrunk enough to take another. */
export const SHRUNK_SHARE = 7 / 8;
/** The same fraction while cleaning would end the rejection of writes. */
const SLIGHTLY_SHRUNK_SHARE = 63 / 64;
/** Size by which a small snapshot may exceed its estimate, which omits headers and padding. */
const ESTIMATE_ERROR_BYTES = 16 * 1024;
/**
 * Multiple of the entries to relog that the WAL must hold beyond one segment. A WAL that has just
 * been relogged holds less, even with the unused ends of its segments, so relogging cannot loop.
 */
const WAL_PER_RELOGGED_BYTE = 3;
/** Number of segments left by restarts above which even a small WAL is truncated. */
const EXTRA_SEGMENTS_MAX = 32;

interface SnapshotPolicyDeps {
  readonly wal: Pick<
    Wal,
    | "space"
    | "sizeBytes"
    | "emptySizeBytes"
    | "extraSegments"
    | "diskLow"
    | "oldestPins"
    | "relog"
    | "fitsFlush"
    | "rollEarly"
    | "measurePreallocatedBytes"
    | "releasePreallocated"
  >;
  readonly hosting: { all(): Iterable<HostedReplica> };
}

interface Group extends ReplicaSpace {
  readonly partition: PartitionId;
  readonly replica: Pick<
    Replica,
    "logBytes" | "isWritingSnapshot" | "canTakeSnapshot" | "wantSnapshot"
  >;
  /** Size that the next snapshot has if it has shrunk as much as the data in memory. */
  readonly likelyBytes: number;
}

function sum(groups: readonly Group[], measure: (group: Group) => number): number {
  return groups.reduce((total, group) => total + measure(group), 0);
}

function estimateCostBytes({ nextBytes }: Group): number {
  return SNAPSHOT_COST_BYTES + nextBytes;
}

function hasShrunk(fromBytes: number, toBytes: number, share = SHRUNK_SHARE): boolean {
  return toBytes + ESTIMATE_ERROR_BYTES < share * fromBytes;
}

export class SnapshotPolicy {
  readonly #deps: SnapshotPolicyDeps;
  #ticks = 0;
  /** The WAL's size limit at the last check. */
  #limitBytes = 0;
  /** For each partition, the most memory that its data has had since its snapshot at `index`. */
  readonly #peaks = new Map<PartitionId, { readonly index: number; sizeBytes: number }>();

  constructor(deps: SnapshotPolicyDeps) {
    this.#deps = deps;
  }

  /** Requests the snapshots that are due. Call once per tick. */
  tick(): void {
    const { wal } = this.#deps;
    wal.space.tick();
    if (++this.#ticks % INTERVAL_TICKS !== 0 && !wal.space.isCleaningDue) return;
    const isScattered = wal.extraSegments > EXTRA_SEGMENTS_MAX;
    const needsSpace = wal.diskLow || wal.space.isSlackShort;
    if (wal.sizeBytes < WAL_SEGMENT_SIZE_BYTES && !needsSpace && !isScattered) return;
    const isCalm = wal.sizeBytes < Math.min(this.#limitBytes, LOG_SIZE_BYTES_MAX) / 2;
    if (isCalm && !needsSpace && this.#ticks % IDLE_INTERVAL_TICKS !== 0) return;
    const groups = this.#listGroups();
    if (needsSpace) this.#makeRoom(groups);
    if (wal.space.state === "exhausted") this.#trimHistories();
    const able = groups.filter(({ replica, likelyBytes }) =>
      replica.canTakeSnapshot && wal.space.fitsSnapshot(likelyBytes)
    );
    const pins = new Set(wal.oldestPins());
    const dataBytes = sum(groups, ({ nextBytes }) => nextBytes);
    const roomBytes = this.#measureRoom();
    this.#limitBytes = Math.min(roomBytes, Math.max(LOG_SIZE_BYTES_MAX, dataBytes));
    const unable = groups.filter((group) =>
      !group.replica.isWritingSnapshot && !able.includes(group)
    );
    // Reach: LOG_SIZE_BYTES_MAX
    if (needsSpace) {
      this.#relog(unable, pins, isScattered);
      if (!groups.some(({ replica }) => replica.isWritingSnapshot)) this.#freeSpace(able, pins);
      return;
    }
    const roundBytes = Math.max(LOG_SIZE_BYTES_MAX, LOG_PER_SNAPSHOT_SHARE * dataBytes);
    this.#stagger(groups, able, Math.min(roundBytes, roomBytes));
    const costBytes = sum(groups.filter(({ partition }) => pins.has(partition)), estimateCostBytes);
    const isCheap = costBytes <= EARLY_SNAPSHOTS_SHARE * wal.sizeBytes;
    if (wal.sizeBytes < this.#limitBytes && !isCheap && !isScattered) return;
    for (const { partition, replica } of able) if (pins.has(partition)) replica.wantSnapshot();
    this.#relog(unable, pins, isScattered);
  }

  /** Relogs the groups that pin the oldest segment and cannot take a snapshot, if it pays. */
  #relog(unable: readonly Group[], pins: ReadonlySet<PartitionId>, isScattered: boolean): void {
    const { wal } = this.#deps;
    let relogBytes = 0;
    // The shorter logs go first, so that a long log does not keep them from being relogged.
    const sorted = unable.toSorted((a, b) => a.replica.logBytes - b.replica.logBytes);
    for (const { partition, replica } of sorted) {
      relogBytes += replica.logBytes;
      const worthBytes = WAL_SEGMENT_SIZE_BYTES + WAL_PER_RELOGGED_BYTE * relogBytes;
      if (wal.sizeBytes < worthBytes && !isScattered) return;
      if (pins.has(partition)) wal.relog(partition);
    }
  }

  #listGroups(): Group[] {
    const groups: Group[] = [];
    for (const hosted of this.#deps.hosting.all()) {
      if (hosted.kind === "damaged") continue;
      const { partition, replica } = hosted;
      const space = measureSpace(hosted);
      groups.push({ partition, replica, ...space, likelyBytes: this.#guessSize(hosted, space) });
    }
    return groups;
  }

  /**
   * Returns the likely size of the next snapshot. The upper bound `nextBytes` is loose for small
   * keys, and so does not show that some of them have been deleted.
   */
  #guessSize(hosted: HostedReplica, { lastBytes, nextBytes }: ReplicaSpace): number {
    if (hosted.kind !== "data") return nextBytes;
    const { partition, machine: { store: { snapshotBytes } }, snapshots: { latest } } = hosted;
    const index = latest?.point.index ?? 0;
    let peak = this.#peaks.get(partition);
    if (peak?.index !== index) {
      peak = { index, sizeBytes: peak === undefined ? hosted.loadedBytes : 0 };
      this.#peaks.set(partition, peak);
    }
    peak.sizeBytes = Math.max(peak.sizeBytes, snapshotBytes);
    if (snapshotBytes === peak.sizeBytes) return nextBytes;
    const peakFileBytes = Math.min(peak.sizeBytes, lastBytes + hosted.replica.logBytes);
    return Math.min(nextBytes, peakFileBytes * snapshotBytes / peak.sizeBytes);
  }

  /** Returns the size that the WAL may reach without making disk space low, at least a segment. */
  #measureRoom(): number {
    const { sizeBytes, space } = this.#deps.wal;
    const roomBytes = sizeBytes + space.slackBytes - space.thresholds.ampleBytes;
    return Math.max(WAL_SEGMENT_SIZE_BYTES, ROOM_SHARE * roomBytes);
  }

  /**
   * Requests snapshots while a restart would replay too much, starting with the groups that save
   * the most replay per byte written. Each group then takes one in every `roundBytes` of log.
   */
  #stagger(groups: readonly Group[], able: readonly Group[], roundBytes: number): void {
    // Evenly staggered, n partitions are 1/n, 2/n, … n/n of a round past their snapshots.
    const busyCount = groups.filter(({ nextBytes }) => nextBytes > SNAPSHOT_COST_BYTES).length;
    const replayBytesMax = roundBytes * (1 + 1 / Math.max(1, busyCount)) / 2;
    let replayBytes = sum(able, ({ replica }) => replica.logBytes);
    const gain = (group: Group) => group.replica.logBytes / estimateCostBytes(group);
    for (const { replica } of able.toSorted((a, b) => gain(b) - gain(a))) {
      if (replayBytes <= replayBytesMax) return;
      replayBytes -= replica.logBytes;
      replica.wantSnapshot();
    }
  }

  /** Drops the watch histories that would keep the snapshots of flushed partitions from fitting. */
  #trimHistories(): void {
    for (const hosted of this.#deps.hosting.all()) {
      if (hosted.kind !== "data" || !this.#deps.wal.fitsFlush) continue;
      const { historicValueBytes, snapshotBytes } = hosted.machine.store;
      if (2 * historicValueBytes > snapshotBytes) hosted.data.trimHistory(0);
    }
  }

  /** Gives up the WAL's preallocated space if a snapshot that frees space fits only then. */
  #makeRoom(groups: readonly Group[]): void {
    const { wal } = this.#deps;
    const { freeBytes, isCleaningDue, thresholds } = wal.space;
    if (groups.some(({ replica }) => replica.isWritingSnapshot)) return;
    const preallocatedBytes = wal.measurePreallocatedBytes();
    const fits = ({ likelyBytes }: Group, addedBytes: number) =>
      thresholds.fitsSnapshot(likelyBytes + ESTIMATE_ERROR_BYTES, freeBytes + addedBytes);
    // The slack counts that space as free.
    const isPromised = isCleaningDue &&
      groups.every((group) => !group.replica.canTakeSnapshot || fits(group, preallocatedBytes));
    const needsIt = (group: Group) =>
      group.replica.canTakeSnapshot &&
      (isPromised || hasShrunk(group.lastBytes + group.replica.logBytes, group.likelyBytes)) &&
      !fits(group, 0) && fits(group, preallocatedBytes);
    if (groups.some(needsIt)) wal.releasePreallocated();
  }

  /**
   * Requests the single snapshot that immediately frees the most space, or else a snapshot that a
   * segment waits for. Concurrent snapshots would fail if they did not fit together.
   */
  #freeSpace(able: readonly Group[], pins: ReadonlySet<PartitionId>): void {
    const { wal } = this.#deps;
    const share = wal.space.recoversByCleaning ? SLIGHTLY_SHRUNK_SHARE : SHRUNK_SHARE;
    const releases = this.#isWorthReleasing();
    if (releases && pins.size === 0) wal.rollEarly();
    const useful = able.filter(({ partition, lastBytes, likelyBytes }) =>
      hasShrunk(lastBytes, likelyBytes, share) || releases && pins.has(partition)
    );
    const freedBytes = ({ lastBytes, likelyBytes }: Group) => lastBytes - likelyBytes;
    useful.sort((a, b) => freedBytes(b) - freedBytes(a))[0]?.replica.wantSnapshot();
  }

  /** Returns whether a low disk gains enough from the snapshots that release the oldest segment. */
  #isWorthReleasing(): boolean {
    const { diskLow, emptySizeBytes, sizeBytes, space } = this.#deps.wal;
    const { thresholds } = space;
    // A small WAL is worth releasing too if that ends the rejection of writes. The space of an
    // empty WAL is never freed. If it counted, consumers would cause useless snapshots forever.
    const endsRejection = diskLow && space.recoversWithLog(emptySizeBytes);
    if (endsRejection && sizeBytes >= SNAPSHOT_COST_BYTES) return true;
    const isUrgent = space.recoversByCleaning || space.awaitsSnapshots;
    return sizeBytes >= thresholds.findMarginBytes(isUrgent ? 0 : space.dataBytes);
  }
}
