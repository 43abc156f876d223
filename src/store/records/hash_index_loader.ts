// Bulk loader for the hash index during snapshot loading. It buffers hashes and inserts them in
// batches.

import { INDEX_LOADER_HASHES_MAX, INDEX_LOADER_HASHES_MIN } from "../../base/limits.ts";
import type { HashIndex } from "./hash_index.ts";

export class HashIndexLoader {
  readonly #table: HashIndex;
  readonly #hashes = new Uint32Array(INDEX_LOADER_HASHES_MAX);
  #count = 0;
  /** Slot of the first buffered hash. */
  #first = 0;
  #targetCount = INDEX_LOADER_HASHES_MIN;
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
    else if (this.#count >= this.#targetCount) this.flush();
    if (this.#count === INDEX_LOADER_HASHES_MAX) this.flush();
  }

  /** Inserts all buffered slots into the index. */
  flush(): void {
    this.#table.insertAll(this.#hashes.subarray(0, this.#count), this.#first);
    this.#count = 0;
    // Reach: INDEX_LOADER_HASHES_MIN
    this.#targetCount = Math.min(2 * this.#targetCount, INDEX_LOADER_HASHES_MAX);
  }
}
