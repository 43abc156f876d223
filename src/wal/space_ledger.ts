// The node's one ledger of disk space, which always keeps the space that cleaning needs (invariant:
// cleaning-always-fits). Cleaning is a snapshot of every replica in turn, which releases the WAL.
//
// - The capacity is the free space and all files that cleaning replaces.
// - The debt is the size of the largest snapshot, which is on disk twice for a while. Tiering
//   adds one compaction.
// - The room is the lesser of the spare space now, and the space that would be free beyond the debt
//   after cleaning. It decides the state (`disk_state.ts`).
// - The slack is the space that the WAL may still take before cleaning no longer fits.
//
// No accounting can keep another program from taking the debt's space, and an older version did not
// keep it. The ledger is then tight: it keeps the debt with a smaller allowance. If even that is
// gone, the ledger is overdrawn. Rejecting writes would not bring the space back, so the room is the
// spare space alone until the debt is covered again.

import { measureDebtBytes } from "../base/disk_debt.ts";
import { VALUE_FILE_BYTES_MAX } from "../base/limits.ts";
import type { Clock, Disk } from "../platform/ports.ts";
import { type DiskState, DiskThresholds, hasReached } from "./disk_state.ts";
import { SlackGate } from "./slack_gate.ts";

/** Time that a file system may take to free the blocks of a deleted file. */
const FREEING_MS = 3000;
/** Fraction of the slack and of the spare room that the WAL may write between two counts. */
const UNCOUNTED_SHARE = 1 / 4;
/** Least distance between two counts of the replicas, as a fraction of the minimum room. */
const UNCOUNTED_SHARE_MIN = 1 / 256;

/** The WAL's account. */
export interface LogAccount {
  /** Size of the segments that recovery would read. */
  readonly sizeBytes: number;
  readonly retainedBytes: number;
  readonly queuedBytes: number;
  measurePreallocatedBytes(): number;
}

/** The snapshots' account. */
export interface SnapshotAccount {
  /** Size of all snapshot files, including unfinished ones. */
  readonly fileBytes: number;
  /** Numbers of the snapshots that have started, and of those that have been completed. */
  readonly beginCount: number;
  readonly finishCount: number;
  /** Whether a snapshot is being written, or its predecessor has yet to be deleted. */
  readonly isWriting: boolean;
  /** Space that the snapshots in progress still need. */
  readonly neededBytes: number;
  /** Space that they have taken since the process started, beyond what they borrowed. */
  readonly grownBytes: number;
  /** Returns the free space, with the space that snapshots have only borrowed. */
  measureSpareBytes(): number;
}

/** The value files' account. */
export interface ValueAccount {
  /** Size of the files, including the bytes that are still buffered. */
  readonly fileBytes: number;
  readonly bufferedBytes: number;
}

/** The sizes of a replica's snapshots. */
export interface ReplicaSpace {
  /** Size of the latest snapshot, or 0 if there is none. */
  readonly lastBytes: number;
  /** Estimated size of a snapshot taken now. */
  readonly nextBytes: number;
}

/** Whether the disk has the debt's space to spare, and if not, why. */
export type DebtCover = "covered" | "filled" | "overdrawn";

interface SpaceLedgerDeps {
  readonly disk: Pick<Disk, "freeBytes">;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly log: LogAccount;
  /** Room below which the state is `low`. */
  readonly roomBytesMin?: number | undefined;
  /** Whether the node's own growth had reached the debt when the last process ended. */
  readonly wasFilled: boolean;
  /** Whether the ledger was tight at that time. */
  readonly wasTight?: boolean;
  /** Called after each measurement. */
  readonly onMeasured: () => void;
}

/** The result of a count of the replicas and files. */
interface Count {
  readonly capacityBytes: number;
  /** Size of the next snapshots and of the value files. */
  readonly dataBytes: number;
  /** The value files, if the node has or creates any. */
  readonly values: ValueAccount | undefined;
  readonly debtBytes: number;
  /** Free space after cleaning. */
  readonly cleanBytes: number;
  /** Most further space that cleaning takes at any moment, from now on. */
  readonly cleaningBytes: number;
  readonly slackBytes: number;
}

export class SpaceLedger {
  readonly thresholds: DiskThresholds;
  /** Whether the WAL has found the disk full, and no write has succeeded since. */
  isStalled = false;
  readonly #deps: SpaceLedgerDeps;
  #snapshots: SnapshotAccount | undefined;
  #listReplicas: () => readonly ReplicaSpace[] | undefined = () => undefined;
  #measureValues: () => ValueAccount | undefined = () => undefined;
  #gate: SlackGate | undefined;
  #roomState: DiskState = "ok";
  #cover: DebtCover;
  #isTight: boolean;
  /** Sum of the WAL's writes and of the data's growth, up to the last count. */
  #spentBytes = 0;
  /** Free disk space at the last measurement, less what the WAL has written since. */
  #freeBytes = Infinity;
  /** Space that snapshots had borrowed at the last measurement. */
  #borrowedBytes = 0;
  /** Value of the snapshots' `grownBytes` at the last measurement. */
  #grownBytes = 0;
  /** Size of the entries that followers have accepted, but not appended yet. */
  #announcedBytes = 0;
  /** The last count. There is none until the replicas are loaded. */
  #count: Count | undefined;
  /** Bytes that the WAL has written since the last count. */
  #uncountedBytes = 0;
  /** The last count with ample room, or else the first. */
  #baseline: Count | undefined;
  /** The recent capacities that no later one has exceeded, oldest first. */
  #capacities: { readonly sizeBytes: number; readonly atMs: number }[] = [];

  constructor(deps: SpaceLedgerDeps) {
    this.#deps = deps;
    this.thresholds = new DiskThresholds(deps.roomBytesMin);
    this.#cover = deps.wasFilled ? "filled" : "covered";
    this.#isTight = deps.wasTight ?? false;
  }

  trackSnapshots(snapshots: SnapshotAccount): void {
    this.#snapshots = snapshots;
    this.#gate = new SlackGate(this, snapshots, this.#deps.clock);
  }

  /** Sets the source of the replicas' sizes, which returns undefined while they are being loaded. */
  trackReplicas(listReplicas: () => readonly ReplicaSpace[] | undefined): void {
    this.#listReplicas = listReplicas;
  }

  /** Sets the source of the value files' sizes, which returns undefined without tiering. */
  trackValues(measureValues: () => ValueAccount | undefined): void {
    this.#measureValues = measureValues;
  }

  // ---------------------------------------------------------------------------------------- states

  get state(): DiskState {
    const leftBytes = Math.min(this.#freeBytes, this.spareBytes);
    if (this.isStalled || this.thresholds.isExhausted(leftBytes)) return "exhausted";
    return this.roomState;
  }

  /** The state that the room alone gives. It ignores the space that a snapshot has borrowed. */
  get roomState(): DiskState {
    return this.#roomState;
  }

  get cover(): DebtCover {
    return this.#cover;
  }

  get isTight(): boolean {
    return this.#isTight;
  }

  /** Whether the node has value files, or creates them. */
  get isTiered(): boolean {
    return this.#count?.values !== undefined;
  }

  // --------------------------------------------------------------------------------------- figures

  /** Free disk space, as of at most a second ago. */
  get freeBytes(): number {
    return this.#freeBytes;
  }

  /**
   * Free space once the accepted records are written, with the space that snapshots have only
   * borrowed (invariant: space-counts-when-taken). Other programs' files count within a second.
   */
  get spareBytes(): number {
    const grownBytes = (this.#snapshots?.grownBytes ?? 0) - this.#grownBytes;
    return this.#freeBytes + this.#borrowedBytes - grownBytes - this.#owedBytes;
  }

  /** Space that the WAL may still take before cleaning no longer fits. It can be negative. */
  get slackBytes(): number {
    if (this.#count === undefined) return this.spareBytes;
    return this.#count.slackBytes - this.#unseenBytes;
  }

  /** Slack at which entries wait for cleaning. */
  get floorBytes(): number {
    return this.thresholds.findFloorBytes(this.#isTight);
  }

  /** Slack that the WAL and the data's growth have used since the process started. */
  get spentBytes(): number {
    return this.#spentBytes + this.#uncountedBytes;
  }

  /**
   * Slack that may be used during the snapshots in progress. These entries are still live during
   * the next snapshot, so they get half of the WAL's space. Deletes always get a little.
   */
  get grantableBytes(): number {
    // If cleaning cannot fit anyway, only the snapshots in progress keep their space.
    const keptBytes = this.slackBytes >= 0
      ? this.slackBytes
      : this.#freeBytes - this.#snapshots!.neededBytes;
    const leftBytes = keptBytes - this.floorBytes;
    const halfBytes = (this.#deps.log.sizeBytes + leftBytes) / 2;
    return Math.max(this.thresholds.findMarginBytes(0), Math.min(leftBytes, halfBytes));
  }

  /** Most further space that cleaning takes at any moment. */
  get cleaningBytes(): number {
    return this.#count?.cleaningBytes ?? 0;
  }

  /** Estimated size of one snapshot of every replica, and of the value files. */
  get dataBytes(): number {
    return this.#count?.dataBytes ?? 0;
  }

  /**
   * The room that other members are told. A healthy node adds what cleaning would free, because it
   * lets its WAL use any spare space.
   */
  get roomBytes(): number {
    const isHealthy = this.state === "ok" && this.#keepsDebt && this.slackBytes >= 0;
    const roomBytes = isHealthy
      ? Math.max(this.#currentRoomBytes, this.#cleanRoomBytes)
      : this.#currentRoomBytes;
    return Math.max(0, Math.floor(roomBytes));
  }

  /** Whether the slack is low, and the WAL has taken more of it than is left above the floor. */
  get isSlackShort(): boolean {
    const { slackBytes } = this;
    if (this.#count === undefined || !this.#keepsDebt && this.#count.slackBytes < 0) return false;
    return this.thresholds.classify(slackBytes) !== "ok" &&
      this.#deps.log.sizeBytes > slackBytes - this.floorBytes;
  }

  /** Whether the slack is short, and releasing the WAL would gain enough. */
  get isCleaningDue(): boolean {
    return this.isSlackShort && this.#deps.log.sizeBytes >= this.thresholds.findMarginBytes(0);
  }

  /** Whether the WAL has used half of its space, so that writes may soon wait for the snapshots. */
  get awaitsSnapshots(): boolean {
    return this.#deps.log.sizeBytes > this.slackBytes - this.floorBytes;
  }

  /** Whether the state would be `ok` after cleaning. */
  get recoversByCleaning(): boolean {
    if (this.#count === undefined) return false;
    return this.thresholds.classify(this.#cleanRoomBytes, "low", this.#marginBytes) === "ok";
  }

  /** Returns whether a replica in this role must take no entries until cleaning has advanced. */
  holdsEntries(role: "leader" | "follower"): boolean {
    return this.#gate?.isClosed(role) ?? false;
  }

  /**
   * Whether a follower's backlog must wait until the entries in flight are written and counted. It
   * could otherwise pass through all states at once (invariant: space-counts-when-taken).
   */
  get holdsBacklog(): boolean {
    if (!this.#keepsDebt || this.#owedBytes === 0) return false;
    const { thresholds } = this;
    const beyondDebtBytes = this.#count!.cleanBytes - this.#count!.debtBytes - this.#unseenBytes;
    return !thresholds.fitsCatchUp(thresholds.convertToRoom(beyondDebtBytes, this.#isTight));
  }

  /** Whether values may move from memory to value files (invariant: disk-reserve). */
  get fitsEviction(): boolean {
    return !hasReached(this.state, "short") &&
      (!this.#keepsDebt || this.slackBytes >= this.floorBytes);
  }

  /** Returns whether `count` value files may be compacted at a time. The debt covers only one. */
  fitsCompactions(count: number): boolean {
    const { thresholds } = this;
    const leftBytes = this.#freeBytes - (this.#count?.values?.bufferedBytes ?? 0) -
      this.cleaningBytes - (count - 1) * VALUE_FILE_BYTES_MAX;
    return leftBytes >= (count > 1 ? thresholds.lowBytes : thresholds.findFloorBytes(true));
  }

  /** Returns whether a snapshot of `sizeBytes` may be written now. */
  fitsSnapshot(sizeBytes: number): boolean {
    return this.thresholds.fitsSnapshot(sizeBytes, this.#freeBytes);
  }

  /**
   * Returns the space that the preallocation of a segment must leave free. A small segment is the
   * ballast (invariant: ballast-serves-a-full-disk). A large one only saves time, and must not be
   * the reason that the room runs low.
   */
  findKeptBytes(segment: "ballast" | "large"): number {
    const { ampleBytes, exhaustedBytes, shortBytes } = this.thresholds;
    const takenBytes = this.#owedBytes + (this.#snapshots?.neededBytes ?? 0);
    if (segment === "ballast") return takenBytes + exhaustedBytes;
    return takenBytes +
      Math.max(ampleBytes, shortBytes + this.cleaningBytes);
  }

  /** Whether large preallocated segments must be given back. The room counts them as free. */
  get needsPreallocated(): boolean {
    return this.spareBytes < this.thresholds.ampleBytes && this.recoversByCleaning;
  }

  /** Space that retained segments must leave free. */
  get unretainedBytes(): number {
    if (this.isStalled) return Infinity;
    return 2 * this.thresholds.lowBytes + this.cleaningBytes;
  }

  get #owedBytes(): number {
    return this.#deps.log.queuedBytes + this.#announcedBytes;
  }

  /** Space for the entries that no count has seen. Each may add its size to a snapshot too. */
  get #unseenBytes(): number {
    return 2 * (this.#uncountedBytes + this.#owedBytes);
  }

  get #keepsDebt(): boolean {
    return this.#count !== undefined && this.#cover !== "overdrawn";
  }

  get #marginBytes(): number {
    const hasValueFiles = (this.#count?.values?.fileBytes ?? 0) > 0;
    return this.thresholds.findMarginBytes(this.#count?.dataBytes ?? Infinity, hasValueFiles);
  }

  /** The room that the debt allows. */
  get #debtRoomBytes(): number {
    return this.#keepsDebt ? this.#convertToRoom(this.#count!) : Infinity;
  }

  get #currentRoomBytes(): number {
    return Math.min(this.spareBytes, this.#debtRoomBytes);
  }

  get #cleanRoomBytes(): number {
    return Math.min(this.#count!.cleanBytes, this.#debtRoomBytes);
  }

  #convertToRoom({ cleanBytes, debtBytes }: Count, isTight = this.#isTight): number {
    return this.thresholds.convertToRoom(cleanBytes - debtBytes, isTight);
  }

  // --------------------------------------------------------------------------------------- entries

  /** Counts the space of received entries at once. A follower appends them later in the turn. */
  announce(sizeBytes: number): void {
    this.#announcedBytes += sizeBytes;
  }

  /** Records that the announced entries have been queued, or never will be. */
  clearAnnounced(): void {
    this.#announcedBytes = 0;
  }

  /** Records that the WAL has written queued records, or that eviction has written values. */
  noteWritten(sizeBytes: number): void {
    this.#freeBytes -= sizeBytes;
    this.#uncountedBytes += sizeBytes;
    // The estimate also counts the writes into preallocated space, which must not reject any.
    if (this.state === "exhausted") this.#measureFree();
  }

  /** Measures if the writes since the last measurement may have changed the state. */
  measureIfDue(): void {
    const { lowBytes } = this.thresholds;
    const distanceBytes = Math.max(
      UNCOUNTED_SHARE_MIN * lowBytes,
      UNCOUNTED_SHARE * Math.min(this.#debtRoomBytes - lowBytes, this.slackBytes),
    );
    if (this.#uncountedBytes >= distanceBytes) return this.measure();
    if (this.spareBytes >= lowBytes) return;
    this.#measureFree();
    this.#classify();
  }

  /** Measures the disk and counts the replicas. Call at least once a second. */
  measure(): void {
    this.#measureFree();
    const replicas = this.#listReplicas();
    this.#spentBytes += this.#uncountedBytes;
    this.#uncountedBytes = 0;
    if (replicas !== undefined) {
      const { dataBytes } = this;
      this.#count = this.#countSpace(replicas);
      this.#spentBytes += Math.max(0, this.dataBytes - dataBytes);
      this.#cover = this.#findCover(this.#count);
    }
    this.#classify();
  }

  #classify(): void {
    this.#roomState = this.thresholds.classify(
      this.#currentRoomBytes,
      this.#roomState,
      this.#marginBytes,
    );
    this.#deps.onMeasured();
  }

  #measureFree(): void {
    this.#grownBytes = this.#snapshots?.grownBytes ?? 0;
    this.#freeBytes = this.#deps.disk.freeBytes();
    const spareBytes = this.#snapshots?.measureSpareBytes() ?? 0;
    this.#borrowedBytes = Math.max(0, spareBytes - this.#freeBytes);
  }

  #countSpace(replicas: readonly ReplicaSpace[]): Count {
    const { log } = this.#deps;
    const values = this.#measureValues();
    const valueBytes = values?.fileBytes ?? 0;
    const compactionBytes = values === undefined ? 0 : VALUE_FILE_BYTES_MAX;
    const capacityBytes = this.#smoothCapacity(
      this.#freeBytes + log.sizeBytes + log.retainedBytes + log.measurePreallocatedBytes() +
        (this.#snapshots?.fileBytes ?? 0) + valueBytes - (values?.bufferedBytes ?? 0),
    );
    let [dataBytes, keptBytes, growthBytes] = [valueBytes, valueBytes, 0];
    for (const { lastBytes, nextBytes } of replicas) {
      dataBytes += nextBytes;
      keptBytes += lastBytes;
      growthBytes += Math.max(0, nextBytes - lastBytes);
    }
    const overlapBytes = measureDebtBytes(
      replicas.map(({ lastBytes, nextBytes }) => Math.min(lastBytes, nextBytes)),
    );
    const cleaningBytes = growthBytes + overlapBytes + compactionBytes;
    return {
      capacityBytes,
      dataBytes,
      values,
      debtBytes: measureDebtBytes(replicas.map(({ nextBytes }) => nextBytes)) + compactionBytes,
      cleanBytes: capacityBytes - dataBytes,
      cleaningBytes,
      slackBytes: capacityBytes - log.sizeBytes - keptBytes - cleaningBytes,
    };
  }

  /** Returns the greatest recent capacity. A deleted file seems to lower it until it is freed. */
  #smoothCapacity(sizeBytes: number): number {
    const atMs = this.#deps.clock.monotonicMs();
    this.#capacities = this.#capacities
      .filter((earlier) => earlier.sizeBytes > sizeBytes && atMs - earlier.atMs < FREEING_MS);
    this.#capacities.push({ sizeBytes, atMs });
    return this.#capacities[0].sizeBytes;
  }

  /** Decides once per shortage whether the node's own growth has caused most of it. */
  #findCover(count: Count): DebtCover {
    const { ampleBytes } = this.thresholds;
    if (this.#convertToRoom(count, false) >= ampleBytes) this.#isTight = false;
    const roomBytes = this.#convertToRoom(count);
    if (roomBytes >= ampleBytes) {
      this.#baseline = count;
      return "covered";
    }
    if (this.#cover !== "covered") return this.#cover;
    if (!hasReached(this.thresholds.classify(roomBytes), "low")) {
      this.#baseline ??= count;
      return "covered";
    }
    if (this.#baseline !== undefined && isOwnGrowth(this.#baseline, count)) return "filled";
    if (this.#isTight) return "overdrawn";
    this.#isTight = true;
    this.#baseline = undefined;
    return this.#findCover(count);
  }
}

/** Returns whether the data has taken more room between two counts than other programs have. */
function isOwnGrowth(before: Count, after: Count): boolean {
  const takenBytes = before.capacityBytes - after.capacityBytes;
  return after.dataBytes + after.debtBytes - before.dataBytes - before.debtBytes >= takenBytes;
}
