// Queue of the WAL batches that wait to be written. Records accumulate in the last batch until it
// reaches the size limit, which follows the speed of the disk: a slow disk would otherwise spend so
// long on one batch that it counts as stalled.

import { BatchBuffer } from "./batch_buffer.ts";

/** Time that writing one batch should take at most. */
const BATCH_MS_MAX = 1000;
/** Fraction of the configured size limit below which the limit never falls. */
const LIMIT_SHARE_MIN = 1 / 32;

export interface Batch {
  readonly buffer: BatchBuffer;
  /** Functions to call, in order, when the batch is durable. Each record has one. */
  readonly callbacks: (() => void)[];
}

export class BatchQueue {
  readonly #sizeBytesMax: number;
  #limitBytes: number;
  /** Batches that have reached the limit, oldest first. */
  readonly #full: Batch[] = [];
  #last: Batch = { buffer: new BatchBuffer(), callbacks: [] };
  /** Offset in the last batch at which the next record starts. */
  #recordOffset = 0;
  #spare: BatchBuffer | undefined;

  constructor(sizeBytesMax: number) {
    this.#sizeBytesMax = this.#limitBytes = sizeBytesMax;
  }

  /** The buffer into which the next record must be encoded. Call `endRecord` afterwards. */
  get buffer(): BatchBuffer {
    return this.#last.buffer;
  }

  get isEmpty(): boolean {
    return this.#full.length === 0 && this.#last.callbacks.length === 0;
  }

  get sizeBytes(): number {
    return this.#full.reduce((sum, { buffer }) => sum + buffer.length, this.#last.buffer.length);
  }

  /** Size of the batch that `take` would return. */
  get nextSizeBytes(): number {
    return (this.#full[0] ?? this.#last).buffer.length;
  }

  /** Ends a record, which may be empty. Only a batch's first record may exceed the limit. */
  endRecord(onDurable: () => void): void {
    const { buffer } = this.#last;
    const offset = this.#recordOffset;
    if (buffer.length > this.#limitBytes && offset > 0 && offset < buffer.length) {
      this.#full.push(this.#closeLast());
      this.#last.buffer.copyFrame(buffer.bytes.subarray(offset, buffer.length));
      buffer.length = offset;
    }
    this.#last.callbacks.push(onDurable);
    this.#recordOffset = this.#last.buffer.length;
  }

  /** Removes the oldest batch. The queue must not be empty. */
  take(): Batch {
    return this.#full.shift() ?? this.#closeLast();
  }

  /** Takes back the buffer of a batch that became durable in `durationMs`, and adapts the limit. */
  recycle(buffer: BatchBuffer, durationMs: number): void {
    // A short sync is mostly latency, and so says little about the bandwidth.
    const fittingBytes = durationMs < BATCH_MS_MAX / 4
      ? 2 * this.#limitBytes
      : Math.max(LIMIT_SHARE_MIN * this.#sizeBytesMax, buffer.length * BATCH_MS_MAX / durationMs);
    this.#limitBytes = Math.min(fittingBytes, this.#sizeBytesMax);
    buffer.clear();
    this.#spare = buffer;
  }

  #closeLast(): Batch {
    const last = this.#last;
    this.#last = { buffer: this.#spare ?? new BatchBuffer(), callbacks: [] };
    this.#spare = undefined;
    this.#recordOffset = 0;
    return last;
  }
}
