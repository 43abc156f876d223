// Sparse index of the entries in one WAL segment, built by an asynchronous scan. It exists only
// while a follower catches up, so the write path pays nothing for it.
//
// The scan verifies every frame and batch, because a damaged frame could hide an overwrite.

import { crc32 } from "node:zlib";
import type { LogIndex, PartitionId } from "../base/ids.ts";
import {
  WAL_EXTENT_BYTES_MAX,
  WAL_EXTENT_GAP_BYTES_MAX,
  WAL_READ_WINDOW_BYTES,
} from "../base/limits.ts";
import type { DiskFile } from "../platform/ports.ts";
import {
  decodeCommit,
  decodeSegmentHeader,
  FRAME_HEADER_BYTES,
  frameBytes,
  frameChecksum,
  FrameType,
  getU64,
  readFrameType,
  SEGMENT_HEADER_BYTES,
  SnapshotOrigin,
  viewOf,
} from "./format.ts";
import type { LogPosition } from "./types.ts";

/**
 * Byte range with consecutive entries of one group, between which other groups' frames may lie.
 * Entries at or after the next extent's `first` are overwritten.
 */
export interface Extent {
  readonly first: LogIndex;
  readonly start: number;
  end: number;
}

/** The entries `[first, end)` that a segment contributes to a group's log, as of its last batch. */
export interface GroupSpan {
  first: LogIndex;
  end: LogIndex;
  /** Size of the frames, including overwritten entries. */
  sizeBytes: number;
  /** Whether the group's entries in earlier segments are void. */
  readonly voidsEarlier: boolean;
  /** Locations in index order. Incomplete unless {@linkcode SegmentIndex.hasExtents}. */
  extents: Extent[];
}

export class SegmentIndex {
  readonly sequence: number;
  readonly groups = new Map<PartitionId, GroupSpan>();
  /** Seed of the frame checksums. */
  seed = 0;
  /** End of the preceding log and its chained checksum, according to the first batch. */
  previous: { readonly end: LogPosition; readonly chain: number } | undefined;
  /** Chained checksum at `scannedBytes`. */
  chain = 0;
  scannedBytes = SEGMENT_HEADER_BYTES;
  hasExtents = true;
  /** Upper bound on the number of extents. */
  extentCount = 0;
  #batchStart = SEGMENT_HEADER_BYTES;
  /** Chained checksum of the frames so far. It is unknown within the first batch. */
  #runningChain = 0;

  constructor(sequence: number) {
    this.sequence = sequence;
  }

  /**
   * Extends the index to `end`, which must be a batch boundary. Throws if the data is damaged or
   * unreadable, after which the index must not be used.
   */
  async scan(file: DiskFile, end: number): Promise<void> {
    if (this.previous === undefined) this.seed = await readSeed(file, this.sequence);
    let neededBytes = FRAME_HEADER_BYTES;
    let buffer = new Uint8Array(0);
    while (this.scannedBytes < end) {
      const leftBytes = end - this.scannedBytes;
      if (neededBytes > leftBytes) throw this.#damaged("a frame beyond the end");
      const sizeBytes = Math.min(Math.max(neededBytes, WAL_READ_WINDOW_BYTES), leftBytes);
      if (buffer.length < sizeBytes) buffer = new Uint8Array(sizeBytes);
      const window = buffer.subarray(0, sizeBytes);
      if (await file.read(window, this.scannedBytes) < sizeBytes) throw this.#damaged("no data");
      neededBytes = this.#scanWindow(window);
    }
    if (this.#batchStart !== end) throw this.#damaged("no commit frame");
  }

  /** Frees the extents. The spans remain. */
  dropExtents(): void {
    for (const span of this.groups.values()) span.extents = [];
    this.hasExtents = false;
    this.extentCount = 0;
  }

  /** Indexes the complete frames in `window`. Returns the size that the next window must have. */
  #scanWindow(window: Uint8Array): number {
    const view = viewOf(window);
    let at = 0;
    let chained = 0;
    let neededBytes = FRAME_HEADER_BYTES;
    const extendChain = () => {
      if (at === chained) return;
      this.#runningChain = crc32(window.subarray(chained, at), this.#runningChain);
    };
    while (at + FRAME_HEADER_BYTES <= window.length) {
      const sizeBytes = frameBytes(view, at);
      const type = readFrameType(view, at);
      if (type === 0 || sizeBytes < FRAME_HEADER_BYTES) throw this.#damaged("no frame header");
      if (at + sizeBytes > window.length) {
        neededBytes = sizeBytes;
        break;
      }
      if (!isFrameIntact(window, view, at, this.seed)) throw this.#damaged("a wrong checksum");
      if (type === FrameType.Commit) {
        extendChain();
        chained = at + sizeBytes;
        this.#endBatch(view, at, sizeBytes);
      } else this.#applyFrame(type, view, at, sizeBytes);
      at += sizeBytes;
      this.scannedBytes += sizeBytes;
    }
    extendChain();
    return neededBytes;
  }

  #endBatch(view: DataView, at: number, sizeBytes: number): void {
    const commit = decodeCommit(view, at);
    if (commit?.segment !== this.sequence || commit.batchStart !== this.#batchStart) {
      throw this.#damaged("a commit frame of another batch");
    }
    if (this.previous === undefined) {
      // The first batch is a checkpoint, which has no entries.
      const end = { segment: commit.durableSegment, offset: commit.durableOffset };
      this.previous = { end, chain: commit.chainBefore };
    } else if (commit.chainAfter !== this.#runningChain) throw this.#damaged("a wrong chain");
    this.chain = this.#runningChain = commit.chainAfter;
    this.#batchStart = this.scannedBytes + sizeBytes;
  }

  #applyFrame(type: FrameType, view: DataView, at: number, sizeBytes: number): void {
    const group = view.getUint32(at + 12, true);
    const payload = at + FRAME_HEADER_BYTES;
    if (type === FrameType.Append) {
      const count = view.getUint32(payload + 4, true);
      if (count > 0) this.#append(group, getU64(view, payload + 32), count, sizeBytes);
      return;
    }
    const isInstalled = type === FrameType.Snapshot &&
      view.getUint32(payload, true) === SnapshotOrigin.installed;
    if (isInstalled || type === FrameType.Created) this.#startSpan(group, true);
  }

  #startSpan(group: PartitionId, voidsEarlier: boolean): GroupSpan {
    const span = { first: Infinity, end: Infinity, sizeBytes: 0, voidsEarlier, extents: [] };
    this.groups.set(group, span);
    return span;
  }

  #append(group: PartitionId, first: LogIndex, count: number, sizeBytes: number): void {
    let span = this.groups.get(group) ?? this.#startSpan(group, false);
    if (first > span.end) span = this.#startSpan(group, true);
    const isOverwrite = first < span.end;
    span.first = Math.min(span.first, first);
    span.end = first + count;
    span.sizeBytes += sizeBytes;
    if (!this.hasExtents) return;
    const { extents } = span;
    while (extents.length > 0 && extents[extents.length - 1].first >= first) extents.pop();
    const start = this.scannedBytes;
    const end = start + sizeBytes;
    const last = extents.at(-1);
    if (
      last !== undefined && !isOverwrite && start - last.end <= WAL_EXTENT_GAP_BYTES_MAX &&
      end - last.start <= WAL_EXTENT_BYTES_MAX
    ) {
      last.end = end;
      return;
    }
    extents.push({ first, start, end });
    this.extentCount++;
  }

  #damaged(found: string): Error {
    return new Error(`Cannot read segment ${this.sequence}: ${found} at byte ${this.scannedBytes}`);
  }
}

/** Reads the seed of a segment's frame checksums. Throws if its header is damaged. */
export async function readSeed(file: DiskFile, sequence: number): Promise<number> {
  const bytes = new Uint8Array(64);
  const reading = decodeSegmentHeader(bytes.subarray(0, await file.read(bytes, 0)));
  if (reading.kind !== "ok" || reading.header.sequence !== sequence) {
    throw new Error(`Cannot read segment ${sequence}: its header is damaged`);
  }
  return reading.header.seed;
}

/** Returns whether the frame at `at`, which must lie within `bytes`, has the right checksum. */
export function isFrameIntact(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  seed: number,
): boolean {
  return frameChecksum(bytes, at, view.getUint32(at + 4, true), seed) === view.getUint32(at, true);
}
