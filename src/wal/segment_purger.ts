// Removes the segments that recovery no longer needs from the WAL, and hands them to
// `retained_segments.ts`. Segments are removed oldest first, and each removal is durable before the
// next starts, so a gap in the sequence always indicates data loss.

import type { PartitionId } from "../base/ids.ts";
import type { Disk } from "../platform/ports.ts";
import type { LogState } from "./log_state.ts";
import type { OpenSegment } from "./log_writer.ts";
import type { RetainedSegments } from "./retained_segments.ts";
import type { LogPosition, SegmentEntry } from "./types.ts";

export class SegmentPurger {
  /** Size of the unneeded segments that wait for their turn to be retained or deleted. */
  releasingBytes = 0;
  readonly #disk: Disk;
  readonly #folder: string;
  readonly #state: LogState;
  readonly #retained: RetainedSegments;
  readonly #onFailure: (cause: unknown) => void;
  /** All segments, oldest first. The last segment is being written. */
  #segments: SegmentEntry[];
  /** Whether deletion is blocked because replay has not finished. */
  #isHeld = true;
  /** The oldest segment that the durable state needs. */
  #firstNeeded: number;
  #removing: Promise<void> | undefined;

  constructor(
    disk: Disk,
    folder: string,
    segments: readonly SegmentEntry[],
    state: LogState,
    retained: RetainedSegments,
    onFailure: (cause: unknown) => void,
  ) {
    this.#disk = disk;
    this.#folder = folder;
    this.#segments = [...segments];
    this.#state = state;
    this.#retained = retained;
    this.#onFailure = onFailure;
    this.#firstNeeded = state.findFirstNeeded(segments[segments.length - 1].sequence);
  }

  get segments(): readonly SegmentEntry[] {
    return this.#segments;
  }

  sizeBytes(end: LogPosition): number {
    let sum = end.offset;
    for (const { sequence, sizeBytes } of this.#segments) {
      if (sequence < end.segment) sum += sizeBytes;
    }
    return sum;
  }

  oldestPins(): PartitionId[] {
    return this.#segments.length < 2 ? [] : this.#state.pins(this.#segments[0].sequence);
  }

  /** Records a rollover. The full segment's content ends at `endOffset`. */
  rolled(full: OpenSegment, endOffset: number, next: OpenSegment): void {
    this.#segments[this.#segments.length - 1] = {
      sequence: full.sequence,
      sizeBytes: Math.max(full.file.sizeSync(), endOffset),
    };
    this.#segments.push({ sequence: next.sequence, sizeBytes: 0 });
  }

  /** Allows deletion. Call this once replay has finished or will not run. */
  release(): void {
    this.#isHeld = false;
  }

  /**
   * Deletes unneeded segments before `current` in the background. Call this only while the entire
   * in-memory state is durable.
   */
  collect(current: number): void {
    this.#firstNeeded = this.#state.findFirstNeeded(current);
    if (this.#segments[0].sequence < this.#firstNeeded) this.trim();
  }

  /**
   * Deletes excess retained segments in the background, and the segments that `collect` had to
   * leave. A log that is idle or waits for space has no further sync to trigger that.
   */
  trim(): void {
    if (this.#removing !== undefined) return;
    const firstKept = this.#isHeld ? 0 : this.#firstNeeded;
    const count = this.#segments.findIndex(({ sequence }) => sequence >= firstKept);
    if (count > 0 || this.#retained.hasExcess) this.#start(this.#segments.splice(0, count));
  }

  #start(segments: readonly SegmentEntry[]): void {
    this.#removing = this.#remove(segments).catch(this.#onFailure).finally(() => {
      this.#removing = undefined;
    });
  }

  async #remove(segments: readonly SegmentEntry[]): Promise<void> {
    this.releasingBytes = segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    for (const segment of segments) {
      this.releasingBytes -= segment.sizeBytes;
      this.#retained.release(segment);
      await this.#disk.syncDirectory(this.#folder);
    }
    while (this.#retained.hasExcess) {
      this.#retained.deleteOldest();
      await this.#disk.syncDirectory(this.#folder);
    }
  }

  /** Resolves when no deletion is in progress. */
  async settled(): Promise<void> {
    await this.#removing;
  }
}
