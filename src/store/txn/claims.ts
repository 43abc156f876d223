// Counted set of accesses to keys and ranges, which tells whether further accesses conflict with
// them. Unlike the lock table it is not replicated, and its entries may conflict with each other.

import { CLAIMS_REMOVED_SINGLY_MAX } from "../../base/limits.ts";
import type { Touched } from "../commands/operation.ts";
import type { Key } from "../types.ts";

function contains({ start, end, isRange }: Touched, key: Key): boolean {
  return isRange ? key >= start && (end === undefined || key < end) : key === start;
}

export class Claims {
  /** Number of accesses to each key that only read it, and that may write it. */
  readonly #reads = new Map<Key, number>();
  readonly #writes = new Map<Key, number>();
  readonly #ranges = new Set<Touched>();
  #size = 0;

  constructor(accesses: Iterable<Touched> = []) {
    this.add(accesses);
  }

  add(accesses: Iterable<Touched>): void {
    for (const access of accesses) {
      this.#size++;
      if (access.isRange) this.#ranges.add(access);
      else this.#count(access, 1);
    }
  }

  /** Removes accesses. They must be the objects that were added. */
  remove(accesses: readonly Touched[]): void {
    this.#size -= accesses.length;
    if (this.#size === 0 && accesses.length > CLAIMS_REMOVED_SINGLY_MAX) {
      for (const table of [this.#reads, this.#writes, this.#ranges]) table.clear();
      return;
    }
    for (const access of accesses) {
      if (access.isRange) this.#ranges.delete(access);
      else this.#count(access, -1);
    }
  }

  #count({ start, writes }: Touched, change: number): void {
    const counts = writes ? this.#writes : this.#reads;
    const count = (counts.get(start) ?? 0) + change;
    if (count === 0) counts.delete(start);
    else counts.set(start, count);
  }

  /** Returns whether a claim names exactly this key. */
  has(key: Key): boolean {
    return this.#writes.has(key) || this.#reads.has(key);
  }

  /** Yields the keys that are claimed singly, some of them twice. */
  *keys(): Generator<Key> {
    yield* this.#writes.keys();
    yield* this.#reads.keys();
  }

  /** Returns whether the access overlaps a claim, and at least one of the two may write. */
  blocks(access: Touched): boolean {
    if (this.#size === 0) return false;
    const { start, isRange, writes } = access;
    for (const range of this.#ranges) {
      const overlaps = contains(range, start) || contains(access, range.start);
      if (overlaps && (writes || range.writes)) return true;
    }
    if (!isRange) return this.#writes.has(start) || writes && this.#reads.has(start);
    const isInside = (key: Key) => contains(access, key);
    return this.#writes.keys().some(isInside) || writes && this.#reads.keys().some(isInside);
  }

  blocksAny(accesses: readonly Touched[]): boolean {
    return accesses.some((access) => this.blocks(access));
  }
}
