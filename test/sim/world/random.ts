// Seeded pseudorandom number generator (sfc32 from Doty-Humphrey's PractRand, seeded with SHA-256).
// Named streams are independent, so an extra draw in one component does not affect another.

import { createHash } from "node:crypto";
import { assert } from "../../../src/base/assert.ts";
import type { Random } from "../../../src/platform/ports.ts";

/** A deterministic `Random`. Unlike the production port, its `bytes` are predictable. */
export class SeededRandom implements Random {
  readonly #seed: string;
  #a: number;
  #b: number;
  #c: number;
  #counter: number;

  constructor(seed: string | number) {
    this.#seed = String(seed);
    const hash = createHash("sha256").update(this.#seed).digest();
    this.#a = hash.readInt32LE(0);
    this.#b = hash.readInt32LE(4);
    this.#c = hash.readInt32LE(8);
    this.#counter = hash.readInt32LE(12) | 1;
  }

  /** Returns the child stream `name`, which depends only on the seed and the name. */
  stream(name: string): SeededRandom {
    return new SeededRandom(`${this.#seed}/${name}`);
  }

  /** Returns a uniform integer in [0, 2^32). */
  uint32(): number {
    const sum = (((this.#a + this.#b) | 0) + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0;
    return sum >>> 0;
  }

  float(): number {
    return (this.uint32() * 2 ** 21 + (this.uint32() >>> 11)) / 2 ** 53;
  }

  int(bound: number): number {
    assert(
      Number.isInteger(bound) && bound >= 1 && bound <= 2 ** 32,
      `bound out of range: ${bound}`,
    );
    return Math.floor(this.float() * bound);
  }

  bytes(length: number): Uint8Array<ArrayBuffer> {
    const bytes = new Uint8Array(length);
    for (let i = 0; i < length; i++) bytes[i] = this.uint32();
    return bytes;
  }

  /** Returns true with the given probability. */
  chance(probability: number): boolean {
    return this.float() < probability;
  }

  /** Returns a uniform number in [minimum, maximum). */
  between(minimum: number, maximum: number): number {
    return minimum + this.float() * (maximum - minimum);
  }

  /** Returns a random element of `items`, which must not be empty. */
  pick<T>(items: readonly T[]): T {
    assert(items.length > 0, "Cannot pick from an empty array");
    return items[this.int(items.length)];
  }
}
