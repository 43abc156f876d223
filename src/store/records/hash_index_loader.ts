// Bulk loader for the hash index during snapshot loading. It buffers hashes and inserts them in
// batches.

import type { HashIndex } from "./hash_index.ts";

/** Maximum batch size. It keeps the sort within the CPU cache, and a batch within a few ms. */
const HASHES_MAX = 1 << 16;
/** Size of the first batch, which runs before V8 has optimized the code. */
const HASHES_MIN = 1 << 12;

export class HashIndexLoader {
  readonly #table: HashIndex;
  readonly #hashes = new Uint32Array(HASHES_MAX);
  #count = 0;
  /** Slot of the first buffered hash. */
  #first = 0;
  #wanted = HASHES_MIN;
  #segmentsMade = 0;

  constructor(table: HashIndex) {
    this.#table = table;
  }

  /** Buffers a slot, which is in the index after the next `flush`. Slots must be consecutive. */
  add(hash: number, slot: number): void {
    if (this.#count === 0) this.#first = slot;
    this.#hashes[this.#count++] = hash;
    // Each call allocates one segment, because allocating all of them in one batch would stall.
    if (this.#table.makeSegment(this.#segmentsMade)) this.#segmentsMade++;
    else if (this.#count >= this.#wanted) this.flush();
    if (this.#count === HASHES_MAX) this.flush();
  }

  /** Inserts all buffered slots into the index. */
  flush(): void {
    this.#table.insertAll(this.#hashes.subarray(0, this.#count), this.#first);
    this.#count = 0;
    this.#wanted = Math.min(2 * this.#wanted, HASHES_MAX);
  }
}
