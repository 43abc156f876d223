// Key rotation: a fixed-size pool of active keys, groups or logs. An entry is replaced after a set
// number of uses, which keeps each sub-history short enough to check.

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
    if (this.#places[at]!.uses >= this.#usesMax) this.#places[at] = this.#begin();
    return this.#places[at]!;
  }
}
