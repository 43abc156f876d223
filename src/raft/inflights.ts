// Flow-control window for the AppendEntries messages in flight to one follower, stored as a ring
// buffer of (last index, size). Empty appends are not counted.

import type { LogIndex } from "../base/ids.ts";
import { assert } from "../base/assert.ts";

/** Initial capacity of the ring buffer. It doubles as needed, up to the message limit. */
const INITIAL_SLOTS = 16;

/** A FIFO window that is bounded by message count and by total size. */
export class Inflights {
  readonly #maxMessages: number;
  readonly #maxBytes: number;
  #start = 0;
  #count = 0;
  #bytes = 0;
  #indexes: LogIndex[] = [];
  #sizes: number[] = [];

  /**
   * Creates an empty window. `maxBytes` may be `Infinity`. The last message added may exceed it.
   */
  constructor(maxMessages: number, maxBytes: number) {
    this.#maxMessages = maxMessages;
    this.#maxBytes = maxBytes;
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns true if no message may be added until one is freed. */
  full(): boolean {
    // Reach: APPEND_INFLIGHT_BYTES_MAX, APPEND_INFLIGHT_MAX
    return this.#count >= this.#maxMessages || this.#bytes >= this.#maxBytes;
  }

  /** Records a message whose last entry is `lastIndex`. Indexes must be increasing. */
  add(lastIndex: LogIndex, sizeBytes: number): void {
    assert(!this.full(), "cannot add to a full in-flight window");
    if (this.#count === this.#indexes.length) this.#grow();
    const slot = (this.#start + this.#count) % this.#indexes.length;
    this.#indexes[slot] = lastIndex;
    this.#sizes[slot] = sizeBytes;
    this.#count++;
    this.#bytes += sizeBytes;
  }

  /** Frees every message that ends at or below `index`. */
  freeThrough(index: LogIndex): void {
    const slots = this.#indexes.length;
    while (this.#count > 0 && this.#indexes[this.#start] <= index) {
      this.#bytes -= this.#sizes[this.#start];
      this.#count--;
      this.#start = this.#start + 1 === slots ? 0 : this.#start + 1;
    }
  }

  reset(): void {
    this.#start = 0;
    this.#count = 0;
    this.#bytes = 0;
  }

  #grow(): void {
    const old = this.#indexes.length;
    const slots = Math.min(old === 0 ? INITIAL_SLOTS : old * 2, this.#maxMessages);
    const indexes = new Array<LogIndex>(slots).fill(0);
    const sizes = new Array<number>(slots).fill(0);
    for (let i = 0; i < this.#count; i++) {
      indexes[i] = this.#indexes[(this.#start + i) % old];
      sizes[i] = this.#sizes[(this.#start + i) % old];
    }
    this.#indexes = indexes;
    this.#sizes = sizes;
    this.#start = 0;
  }
}
