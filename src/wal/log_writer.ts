// Writes WAL batches to the current segment, adding frame checksums and a commit frame (invariant:
// commit-frames). Tracks the write position, the chained checksum and the batch number.
//
// A batch is first staged, which fixes its bytes and its position, and then flushed. A flush that
// finds the disk full can therefore be repeated. The caller is responsible for syncing.

import { crc32 } from "node:zlib";
import { assert } from "../base/assert.ts";
import type { PartitionId } from "../base/ids.ts";
import type { DiskFile } from "../platform/ports.ts";
import { BatchBuffer } from "./batch_buffer.ts";
import {
  type BatchContent,
  CommitFlag,
  commitFrameBytes,
  ContentFlag,
  FRAME_HEADER_BYTES,
  frameBytes,
  frameChecksum,
  FrameType,
  getU64,
  NO_GROUP,
  SEGMENT_HEADER_BYTES,
  setCommit,
} from "./format.ts";
import type { LogState } from "./log_state.ts";
import type { LogPosition } from "./types.ts";

/** A segment that is open for writing. */
export interface OpenSegment {
  /** Highest feature level that an entry in this segment may require. */
  readonly level: number;
  readonly sequence: number;
  readonly path: string;
  readonly file: DiskFile;
  /** Seed of its frames' checksums. */
  readonly seed: number;
  /** Preallocated size. The log rolls over to the next segment when it is used up. */
  readonly capacityBytes: number;
}

/** Adds the frame at `offset` to the per-group summary for the commit frame. */
function noteContent(
  view: DataView,
  offset: number,
  contents: Map<PartitionId, BatchContent>,
): void {
  const group = view.getUint32(offset + 12, true);
  if (group === NO_GROUP) return;
  let content = contents.get(group);
  if (content === undefined) {
    contents.set(group, content = { flags: 0, firstIndex: 0, lastIndex: 0 });
  }
  const at = offset + FRAME_HEADER_BYTES;
  switch (view.getUint8(offset + 8) as FrameType) {
    case FrameType.Append: {
      if ((view.getUint32(at, true) & 1) !== 0) content.flags |= ContentFlag.hardState;
      const count = view.getUint32(at + 4, true);
      if (count === 0) return;
      const first = getU64(view, at + 32);
      const hadEntries = (content.flags & ContentFlag.entries) !== 0;
      content.firstIndex = hadEntries ? Math.min(content.firstIndex, first) : first;
      content.lastIndex = first + count - 1;
      content.flags |= ContentFlag.entries;
      return;
    }
    case FrameType.Snapshot:
      content.flags |= ContentFlag.snapshot;
      return;
    case FrameType.Configuration:
      content.flags |= ContentFlag.configuration;
      return;
    case FrameType.Created:
      content.flags |= ContentFlag.created;
      return;
    case FrameType.Tombstone:
      content.flags |= ContentFlag.tombstone;
      return;
    case FrameType.GroupState:
      content.flags |= ContentFlag.state;
      return;
  }
}

export class LogWriter {
  readonly state: LogState;
  /** End of the synced data. *Invariant:* it is at a batch boundary and never before the mark. */
  durable: LogPosition;
  #segment: OpenSegment | undefined;
  #offset = 0;
  #chain: number;
  #batchNumber: number;
  /** First offset after the checkpoint of the current segment. */
  #dataOffset = 0;
  /** Batches of the current segment that have not been written yet, in order. */
  readonly #staged: { readonly bytes: Uint8Array; readonly offset: number }[] = [];

  constructor(state: LogState, durable: LogPosition, chain: number, batchNumber: number) {
    this.state = state;
    this.durable = durable;
    this.#chain = chain;
    this.#batchNumber = batchNumber;
  }

  /** The current segment. *Contract:* `roll` has been called. */
  get segment(): OpenSegment {
    return this.#segment!;
  }

  get end(): LogPosition {
    return { segment: this.segment.sequence, offset: this.#offset };
  }

  get chain(): number {
    return this.#chain;
  }

  /**
   * Returns true if a batch of `bytes` plus its commit frame exceeds the preallocated space. The
   * first batch after the checkpoint always fits.
   */
  isFull(bytes: number): boolean {
    const needed = bytes + commitFrameBytes(this.state.groups.size);
    return this.#offset > this.#dataOffset && this.#offset + needed > this.segment.capacityBytes;
  }

  /** Returns the size of the current segment's file beyond the end of the log. */
  measureUnusedBytes(): number {
    return Math.max(0, this.segment.file.sizeSync() - this.#offset);
  }

  /**
   * Switches to `segment` and stages its checkpoint (invariant: segment-checkpoint). All earlier
   * batches must have been flushed.
   */
  roll(segment: OpenSegment): void {
    assert(this.#staged.length === 0, "a segment must be flushed before the next one starts");
    this.#segment = segment;
    this.#offset = SEGMENT_HEADER_BYTES;
    this.stageCheckpoint();
    this.#dataOffset = this.#offset;
  }

  /** Stages a checkpoint of the state as a separate batch. */
  stageCheckpoint(): void {
    const checkpoint = new BatchBuffer();
    this.state.writeCheckpoint(checkpoint);
    this.#stage(checkpoint, CommitFlag.checkpoint);
  }

  /** Stages `batch`, which must not change until it is flushed, and applies it to the state. */
  stage(batch: BatchBuffer): void {
    const start = this.#offset;
    const { sequence } = this.segment;
    const length = this.#stage(batch, 0);
    for (let offset = 0; offset < length;) {
      this.state.apply(batch.view, offset, sequence, start + offset);
      offset += frameBytes(batch.view, offset);
    }
  }

  /**
   * Writes the staged batches. Throws `DiskError`, in which case the call can be repeated and only
   * bytes past the end of the log have changed.
   */
  flushSync(): void {
    for (const { bytes, offset } of this.#staged) this.segment.file.writeSync(bytes, offset);
    this.#staged.length = 0;
  }

  /** Works like `flushSync`, but does not block. Nothing may be staged meanwhile. */
  async flush(): Promise<void> {
    for (const { bytes, offset } of this.#staged) await this.segment.file.write(bytes, offset);
    this.#staged.length = 0;
  }

  /** Stages the batch and its commit frame. Returns `batch.length`, which excludes that frame. */
  #stage(batch: BatchBuffer, flags: number): number {
    const { seed, sequence } = this.segment;
    const { length } = batch;
    const groups = new Map<PartitionId, BatchContent>();
    for (let offset = 0; offset < length;) {
      const payloadBytes = batch.view.getUint32(offset + 4, true);
      const checksum = frameChecksum(batch.bytes, offset, payloadBytes, seed);
      batch.view.setUint32(offset, checksum, true);
      noteContent(batch.view, offset, groups);
      offset += frameBytes(batch.view, offset);
    }
    const chainAfter = length === 0
      ? this.#chain
      : crc32(batch.bytes.subarray(0, length), this.#chain);
    const commitBytes = commitFrameBytes(groups.size);
    batch.reserve(commitBytes);
    setCommit(batch.view, length, {
      segment: sequence,
      batchNumber: this.#batchNumber + 1,
      durableSegment: this.durable.segment,
      durableOffset: this.durable.offset,
      batchStart: this.#offset,
      chainBefore: this.#chain,
      chainAfter,
      flags,
      groups,
    });
    const checksum = frameChecksum(batch.bytes, length, commitBytes - FRAME_HEADER_BYTES, seed);
    batch.view.setUint32(length, checksum, true);
    this.#staged.push({
      bytes: batch.bytes.subarray(0, length + commitBytes),
      offset: this.#offset,
    });
    this.#offset += length + commitBytes;
    this.#chain = chainAfter;
    this.#batchNumber++;
    return length;
  }
}
