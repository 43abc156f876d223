// The node's one ledger of disk space, which always keeps the space that cleaning needs (invariant:
// cleaning-always-fits). Cleaning is a snapshot of every replica in turn, which releases the WAL.
//
// - The capacity is the free space and all files that cleaning replaces.
// - The debt is the size of the largest snapshot, which is on disk twice for a while.
// - The room is the lesser of the spare space now, and the space that would be free beyond the debt
//   after cleaning. It decides the state (`disk_state.ts`).
// - The slack is the space that the WAL may still take before cleaning no longer fits.
//
// No accounting can keep another program from taking the debt's space, and an older version did not
// keep it. Such a ledger is overdrawn. Rejecting writes would not bring the space back, so its room
// is the spare space alone until the debt is covered again.

import { measureDebtBytes } from "../base/disk_debt.ts";
import type { Clock, Disk } from "../platform/ports.ts";
import { type DiskState, DiskThresholds, hasReached } from "./disk_state.ts";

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
  /** Space that the snapshots in progress still need. */
  readonly neededBytes: number;
  /** Space that they have taken since the process started, beyond what they borrowed. */
  readonly grownBytes: number;
  /** Returns the free space, with the space that snapshots have only borrowed. */
  measureSpareBytes(): number;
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
  /** Called after each measurement. */
  readonly onMeasured: () => void;
}

/** The result of a count of the replicas and files. */
interface Count {
  readonly capacityBytes: number;
  readonly dataBytes: number;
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
  /** The reserve of a tiered node beyond the minimum room. It covers that node's debt. */
  #reserve = { extraBytes: 0, isReached: false };
  #roomState: DiskState = "ok";
  #cover: DebtCover;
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
  }

  trackSnapshots(snapshots: SnapshotAccount): void {
    this.#snapshots = snapshots;
  }

  /** Sets the source of the replicas' sizes, which returns undefined while they are being loaded. */
  trackReplicas(listReplicas: () => readonly ReplicaSpace[] | undefined): void {
    this.#listReplicas = listReplicas;
  }

  /** Records that value files need `extraBytes` beyond the minimum room, and whether they lack it. */
  setReserve(extraBytes: number, isReached: boolean): void {
    const hasChanged = isReached !== this.#reserve.isReached;
    this.#reserve = { extraBytes, isReached };
    if (hasChanged) this.measure();
  }

  // ---------------------------------------------------------------------------------------- states

  get state(): DiskState {
    const leftBytes = Math.min(this.#freeBytes, this.spareBytes);
    if (this.isStalled || this.thresholds.isExhausted(leftBytes)) return "exhausted";
    return this.roomState;
  }

  /** The state that the room alone gives. It ignores the space that a snapshot has borrowed. */
  get roomState(): DiskState {
    return this.#roomState === "ok" && this.#reserve.isReached ? "low" : this.#roomState;
  }

  get cover(): DebtCover {
    return this.#cover;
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

  /** Space that a tiered node keeps free beyond the minimum room, or 0. */
  get extraReserveBytes(): number {
    return this.#reserve.extraBytes;
  }

  /** Space that the WAL may still take before cleaning no longer fits. It can be negative. */
  get slackBytes(): number {
    return (this.#count?.slackBytes ?? this.spareBytes) - this.#uncountedBytes - this.#owedBytes;
  }

  /** Most further space that cleaning takes at any moment. */
  get cleaningBytes(): number {
    return Math.max(this.#count?.cleaningBytes ?? 0, this.#reserve.extraBytes);
  }

  /** Estimated size of one snapshot of every replica. */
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
      : this.#currentRoomBytes - this.#reserve.extraBytes;
    return Math.max(0, Math.floor(roomBytes));
  }

  /** Whether cleaning must begin now, because it would soon no longer fit. */
  get isSlackShort(): boolean {
    return this.#keepsDebt && this.thresholds.classify(this.slackBytes) === "critical";
  }

  /** Whether the state would be `ok` after cleaning. */
  get recoversByCleaning(): boolean {
    if (this.#count === undefined || this.#reserve.extraBytes > 0) return false;
    return this.thresholds.classify(this.#cleanRoomBytes, "low", this.dataBytes) === "ok";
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
      Math.max(ampleBytes + this.#reserve.extraBytes, shortBytes + this.cleaningBytes);
  }

  /** Space that retained segments must leave free. */
  get unretainedBytes(): number {
    if (this.isStalled || this.#reserve.isReached) return Infinity;
    return 2 * this.thresholds.lowBytes + this.cleaningBytes;
  }

  get #owedBytes(): number {
    return this.#deps.log.queuedBytes + this.#announcedBytes;
  }

  get #keepsDebt(): boolean {
    return this.#count !== undefined && this.#cover !== "overdrawn" &&
      this.#reserve.extraBytes === 0;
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

  #convertToRoom({ cleanBytes, debtBytes }: Count): number {
    return this.thresholds.convertToRoom(cleanBytes - debtBytes);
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

  /** Records that the WAL has written queued records. */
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
    this.#uncountedBytes = 0;
    if (replicas !== undefined) {
      this.#count = this.#countSpace(replicas);
      this.#cover = this.#findCover(this.#count);
    }
    this.#classify();
  }

  #classify(): void {
    const dataBytes = this.#count?.dataBytes;
    this.#roomState = this.thresholds.classify(this.#currentRoomBytes, this.#roomState, dataBytes);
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
    const capacityBytes = this.#smoothCapacity(
      this.#freeBytes + log.sizeBytes + log.retainedBytes + log.measurePreallocatedBytes() +
        (this.#snapshots?.fileBytes ?? 0),
    );
    let [dataBytes, keptBytes, growthBytes] = [0, 0, 0];
    for (const { lastBytes, nextBytes } of replicas) {
      dataBytes += nextBytes;
      keptBytes += lastBytes;
      growthBytes += Math.max(0, nextBytes - lastBytes);
    }
    const overlapBytes = measureDebtBytes(
      replicas.map(({ lastBytes, nextBytes }) => Math.min(lastBytes, nextBytes)),
    );
    const cleaningBytes = Math.max(growthBytes + overlapBytes, this.#reserve.extraBytes);
    return {
      capacityBytes,
      dataBytes,
      debtBytes: measureDebtBytes(replicas.map(({ nextBytes }) => nextBytes)),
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
    const roomBytes = this.#convertToRoom(count);
    if (roomBytes >= this.thresholds.ampleBytes || this.#reserve.extraBytes > 0) {
      this.#baseline = count;
      return "covered";
    }
    if (this.#cover !== "covered") return this.#cover;
    if (!hasReached(this.thresholds.classify(roomBytes), "low")) {
      this.#baseline ??= count;
      return "covered";
    }
    const before = this.#baseline;
    if (before === undefined) return "overdrawn";
    const takenBytes = before.capacityBytes - count.capacityBytes;
    const grownBytes = count.dataBytes + count.debtBytes - before.dataBytes - before.debtBytes;
    return grownBytes >= takenBytes ? "filled" : "overdrawn";
  }
}
