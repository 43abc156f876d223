// Retains WAL segments that snapshots have released, so that followers can catch up from them.
//
// A released segment is renamed to `<sequence>.retained`. Recovery and older versions ignore that
// name, so retention adds nothing to a restart, and damage to such a file damages no replica. Every
// node retains segments, because it may be the leader by the time that a follower returns.
//
// Segments are deleted oldest first:
//
// - Normally, when the retained segments exceed the budget or the segment is older than `KEEP_MS`.
// - If a leader holds the segment for a live follower, only at `HELD_FACTOR` times the budget.

import type { LogIndex, PartitionId } from "../base/ids.ts";
import { WAL_RETAINED_BYTES_MAX, WAL_RETAINED_BYTES_MIN } from "../base/limits.ts";
import { type Clock, type Disk, DiskError, type DiskFile } from "../platform/ports.ts";
import { retainedName, retainedSequence, segmentName } from "./format.ts";
import type { SegmentEntry } from "./types.ts";

/** Time for which a segment waits for an absent follower: twice the default `--dead-after-ms`. */
const KEEP_MS = 600_000;
const HELD_FACTOR = 2;
/** Share of the spare disk space that the budget may take. Held segments may take half. */
const SPARE_SPACE_SHARE = 1 / 4;

interface RetainedSegmentsDeps {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly folder: string;
  /** Returns the free space that does not count as spare. */
  readonly reservedBytes: () => number;
  /** Returns the group's highest index in a segment, if it is known. */
  readonly lastIndex: (segment: number, group: PartitionId) => LogIndex | undefined;
  readonly onDeleted: (segment: number) => void;
}

export class RetainedSegments {
  /** For each group with a lagging follower, the first index that the follower needs. */
  readonly holds = new Map<PartitionId, LogIndex>();
  /** Source of the size of the replicated data. Nothing new is retained while it is undefined. */
  dataBytes: (() => number) | undefined;
  readonly #deps: RetainedSegmentsDeps;
  /** Retained segments, oldest first. */
  readonly #segments: (SegmentEntry & { readonly sinceMs: number })[] = [];
  #sizeBytes = 0;
  #budgetBytes = 0;

  /** Adopts the segments that an earlier process retained. */
  constructor(deps: RetainedSegmentsDeps) {
    this.#deps = deps;
    for (const sequence of listRetained(deps.disk, deps.folder)) {
      const file = deps.disk.open(this.#path(sequence));
      this.#add({ sequence, sizeBytes: file.sizeSync() });
      file.close();
    }
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Retains or deletes a segment that recovery no longer needs. The caller syncs the folder. */
  release(segment: SegmentEntry): void {
    const { disk, folder, onDeleted } = this.#deps;
    const path = `${folder}/${segmentName(segment.sequence)}`;
    if (this.#budgetBytes > 0) {
      try {
        disk.rename(path, this.#path(segment.sequence));
        return this.#add(segment);
      } catch (error) {
        // A rename can need disk space. After any other error, the deletion fails as well.
        if (!(error instanceof DiskError)) throw error;
      }
    }
    disk.remove(path);
    onDeleted(segment.sequence);
  }

  updateBudget(): void {
    if (this.dataBytes === undefined) return;
    const { disk } = this.#deps;
    const reservedBytes = this.#deps.reservedBytes();
    const dataBytes = this.dataBytes();
    const spareBytes = Math.max(0, disk.freeBytes() + this.#sizeBytes - reservedBytes);
    this.#budgetBytes = dataBytes === 0 ? 0 : Math.min(
      WAL_RETAINED_BYTES_MIN + dataBytes,
      WAL_RETAINED_BYTES_MAX,
      spareBytes * SPARE_SPACE_SHARE,
    );
  }

  /** Whether the oldest segment should be deleted. */
  get hasExcess(): boolean {
    const oldest = this.#segments[0];
    if (oldest === undefined || this.dataBytes === undefined) return false;
    // Reach: WAL_RETAINED_BYTES_MAX
    if (this.#sizeBytes > HELD_FACTOR * this.#budgetBytes) return true;
    const isExpired = this.#deps.clock.monotonicMs() - oldest.sinceMs > KEEP_MS;
    if (!isExpired && this.#sizeBytes <= this.#budgetBytes) return false;
    return !this.holds.keys().some((group) => this.#isHeld(oldest.sequence, group));
  }

  deleteOldest(): void {
    const { sequence, sizeBytes } = this.#segments.shift()!;
    this.#sizeBytes -= sizeBytes;
    this.#deps.disk.remove(this.#path(sequence));
    this.#deps.onDeleted(sequence);
  }

  /**
   * Returns whether the log from the group's hold onwards exceeds the budget. `live` segments count
   * too, because one snapshot can release them all.
   */
  isHoldOverBudget(group: PartitionId, live: readonly SegmentEntry[]): boolean {
    let heldBytes = 0;
    for (const { sequence, sizeBytes } of [...this.#segments, ...live]) {
      if (heldBytes > 0 || this.#isHeld(sequence, group)) heldBytes += sizeBytes;
    }
    // Reach: WAL_RETAINED_BYTES_MIN
    return heldBytes > Math.max(this.#budgetBytes, WAL_RETAINED_BYTES_MIN);
  }

  /** Opens a live or retained segment. Returns undefined if it no longer exists. */
  open(sequence: number): DiskFile | undefined {
    const { disk, folder } = this.#deps;
    const path = [`${folder}/${segmentName(sequence)}`, this.#path(sequence)]
      .find((path) => disk.exists(path));
    return path === undefined ? undefined : disk.open(path);
  }

  #isHeld(segment: number, group: PartitionId): boolean {
    return (this.#deps.lastIndex(segment, group) ?? -1) >= (this.holds.get(group) ?? Infinity);
  }

  #add(segment: SegmentEntry): void {
    this.#segments.push({ ...segment, sinceMs: this.#deps.clock.monotonicMs() });
    this.#sizeBytes += segment.sizeBytes;
  }

  #path(sequence: number): string {
    return `${this.#deps.folder}/${retainedName(sequence)}`;
  }
}

/** Deletes all retained segments in `folder`. Call this only before the log is open. */
export function deleteRetained(disk: Disk, folder: string): void {
  for (const sequence of listRetained(disk, folder)) {
    disk.remove(`${folder}/${retainedName(sequence)}`);
  }
}

function listRetained(disk: Disk, folder: string): number[] {
  return disk.list(folder).flatMap((name) => retainedSequence(name) ?? []);
}
