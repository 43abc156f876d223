// Allocator of slot numbers, which index the table of record addresses (`records.ts`).
//
// A deleted key's slot is pushed onto a free list for the next insert. Eviction can free most slots
// permanently, so an evicted key's slot is only counted as a vacancy of its segment of the table.
// Vacancies are refilled from the lowest segment up, and an entirely vacant segment is freed.

import { CowUint32Array, SEGMENT_WORDS } from "./cow_uint32_array.ts";

export class SlotAllocator {
  /** Record address of each slot, or 0 if the slot is free. */
  readonly #addresses: CowUint32Array;
  readonly #stack: CowUint32Array;
  #stackCount: number;
  /** Number of slots that were ever allocated. */
  #count: number;
  /** Number of free slots in each segment that are not on the stack, and their sum. */
  readonly #vacancies: number[];
  #vacancyCount: number;

  /** Creates an empty allocator for `addresses`, or a copy-on-write copy of `from`. */
  constructor(addresses: CowUint32Array, from?: SlotAllocator) {
    this.#addresses = addresses;
    this.#stack = from ? from.#stack.clone() : new CowUint32Array();
    this.#stackCount = from ? from.#stackCount : 0;
    this.#count = from ? from.#count : 0;
    this.#vacancies = from ? from.#vacancies.slice() : [];
    this.#vacancyCount = from ? from.#vacancyCount : 0;
  }

  get sizeBytes(): number {
    return this.#stack.sizeBytes;
  }

  /** Returns a free slot, whose address the caller must set before the next call. */
  allocate(): number {
    if (this.#stackCount === 0) {
      if (this.#vacancyCount === 0) return this.#count++;
      this.#refill();
    }
    return this.#stack.get(--this.#stackCount);
  }

  /** Frees the slot of a deleted key. */
  free(slot: number): void {
    this.#addresses.set(slot, 0);
    this.#stack.set(this.#stackCount++, slot);
  }

  /** Frees the slot of an evicted key. */
  vacate(slot: number): void {
    this.#addresses.set(slot, 0);
    const segment = Math.floor(slot / SEGMENT_WORDS);
    while (this.#vacancies.length <= segment) this.#vacancies.push(0);
    this.#vacancyCount++;
    if (++this.#vacancies[segment] === SEGMENT_WORDS) this.#addresses.clearSegment(segment);
  }

  /** Moves the vacancies of the lowest segment to the empty stack. */
  #refill(): void {
    const segment = this.#vacancies.findIndex((count) => count > 0);
    const start = segment * SEGMENT_WORDS;
    for (let slot = Math.min(start + SEGMENT_WORDS, this.#count) - 1; slot >= start; slot--) {
      if (this.#addresses.get(slot) === 0) this.#stack.set(this.#stackCount++, slot);
    }
    this.#vacancyCount -= this.#vacancies[segment];
    this.#vacancies[segment] = 0;
  }
}
