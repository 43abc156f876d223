// In-memory state of one value file: its size, its unwritten tail, and its pins.

import { FILE_SPAN_BYTES, type ValueAddress } from "../store/cold/value_log.ts";
import { formatFilePath } from "./format.ts";

/** Whole entries that have been appended to a file but not yet written. */
export interface WriteBuffer {
  readonly bytes: Uint8Array;
  /** Offset of the first byte in the file. */
  readonly offset: number;
  length: number;
  /** Whether a write of the buffer is in flight, so that it takes no more entries. */
  isWriting: boolean;
}

export class ValueFile {
  readonly folder: string;
  readonly number: number;
  readonly path: string;
  /** Address of the first byte. */
  readonly base: ValueAddress;
  /** Size including the write buffers. */
  sizeBytes: number;
  /** The unwritten tail of the file, in order. */
  readonly buffers: WriteBuffer[] = [];
  /** Number of reads, writes and syncs that are queued or in flight. They prevent deletion. */
  pins = 0;
  /** Whether a value failed its check twice. Compaction then empties the file first. */
  isDamaged = false;
  /** Outcomes of repairs that have been logged for this file. */
  readonly loggedRepairs: ("repaired" | "unavailable" | "lost")[] = [];
  /** Monotonic time before which compaction skips the file, because it failed to empty it. */
  skippedUntilMs = -Infinity;

  constructor(folder: string, number: number, sizeBytes: number) {
    this.folder = folder;
    this.number = number;
    this.path = formatFilePath(folder, number);
    this.base = number * FILE_SPAN_BYTES;
    this.sizeBytes = sizeBytes;
  }

  /** Size of the part that is read from the disk. It ends at an entry boundary. */
  get writtenBytes(): number {
    return this.buffers.length === 0 ? this.sizeBytes : this.buffers[0].offset;
  }

  /** Returns whether the entry at `address` is still in a write buffer. */
  isBuffered(address: ValueAddress): boolean {
    return this.buffers.length > 0 && address - this.base >= this.buffers[0].offset;
  }

  /** Returns a copy of a buffered entry. A view would change when the buffer is reused. */
  copyBuffered(address: ValueAddress, sizeBytes: number): Uint8Array {
    const offset = address - this.base;
    const buffer = this.buffers.findLast((buffer) => buffer.offset <= offset)!;
    return buffer.bytes.slice(offset - buffer.offset, offset - buffer.offset + sizeBytes);
  }
}
