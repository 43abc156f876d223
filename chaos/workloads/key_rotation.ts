// Key rotation: a fixed-size pool of active keys, groups or logs. An entry is replaced after a set
// number of uses, which keeps each sub-history short enough to check. Entries are also set
// aside around each fault, so that no later write hides a write that the fault has lost.

import { draw } from "../base/random.ts";
import type { Random } from "../types.ts";

/** An active entry of the pool. */
export interface Slot {
  readonly number: number;
  /** Number of uses. The caller increments it. */
  uses: number;
}

export class Rotation {
  readonly #places: Slot[];
  readonly #usesMax: number;
  readonly #random: Random;
  #started = 0;
  /** The active entries that have been written, in the order of their last writes. */
  readonly #written = new Set<Slot>();

  constructor(places: number, usesMax: number, random: Random) {
    this.#usesMax = usesMax;
    this.#random = random;
    this.#places = Array.from({ length: places }, () => this.#begin());
  }

  #begin(): Slot {
    return { number: this.#started++, uses: 0 };
  }

  /** Number of entries created so far. All entry numbers are below it. */
  get begun(): number {
    return this.#started;
  }

  /** The active entries. */
  get slots(): readonly Slot[] {
    return this.#places;
  }

  /** Returns a random active entry, replacing it first if it is used up. */
  next(): Slot {
    const at = draw(this.#random, this.#places.length);
    if (this.#places[at]!.uses >= this.#usesMax) this.#replace(this.#places[at]!);
    return this.#places[at]!;
  }

  /** Notes that a call may overwrite a value of the active entry `slot`. */
  noteWrite(slot: Slot): void {
    this.#written.delete(slot);
    this.#written.add(slot);
  }

  /**
   * Replaces the entries that have been written, and returns them. Of several, the one that was
   * written longest ago stays, because some bugs need a write on top of data from before a fault.
   */
  setAside(): Slot[] {
    const slots = [...this.#written].slice(this.#written.size > 1 ? 1 : 0);
    for (const slot of slots) this.#replace(slot);
    return slots;
  }

  #replace(slot: Slot): void {
    this.#written.delete(slot);
    this.#places[this.#places.indexOf(slot)] = this.#begin();
  }
}
