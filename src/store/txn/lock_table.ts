// Lock table for two-phase commit, with shared and exclusive locks on keys (invariant:
// lock-all-keys) and on ranges (invariant: range-locks). It is derived from the prepared
// transactions, so snapshots do not store it.

import { assert } from "../../base/assert.ts";
import { type KeyRange, mergeRanges, overlapsAny } from "../../base/key_ranges.ts";
import type { Touched } from "../commands/operation.ts";
import { newTree, type Tree } from "../tree.ts";
import type { Key } from "../types.ts";

/** Immutable state of the lock on one key. */
interface Lock {
  /** Number of transactions that hold the lock. Only a shared lock can have more than one. */
  readonly holders: number;
  /** Whether the lock is exclusive: its holder may write the key, and nobody else may read it. */
  readonly writes: boolean;
}

const EXCLUSIVE: Lock = { holders: 1, writes: true };
const SHARED: Lock = { holders: 1, writes: false };

/** Lock on a range. A shared lock only keeps writers out. */
export interface RangeLock extends KeyRange {
  /** Whether the lock is exclusive. It then counts as an exclusive lock on each of its keys. */
  readonly writes?: boolean;
}

/** Returns whether an access overlaps the range, and at least one of the two may write. */
export function conflictsWith({ start, end, isRange, writes }: Touched, range: RangeLock): boolean {
  if (!(writes || range.writes) || start >= range.end) return false;
  return isRange ? end === undefined || end > range.start : start >= range.start;
}

export class LockTable {
  #keys: Tree<Lock> = newTree();
  /** Locked ranges, once per holder. Clones share the array, so it is never modified. */
  #ranges: readonly RangeLock[] = [];
  /** Cache of `exclusiveRanges`. */
  #exclusiveRanges: readonly KeyRange[] | undefined;

  clone(): LockTable {
    const copy = new LockTable();
    copy.#keys = this.#keys.clone();
    copy.#ranges = this.#ranges;
    return copy;
  }

  /** Number of locked keys and ranges. */
  get size(): number {
    return this.#keys.size + this.#ranges.length;
  }

  get rangeCount(): number {
    return this.#ranges.length;
  }

  /** Exclusively locked ranges, in ascending order. */
  get exclusiveRanges(): readonly KeyRange[] {
    return this.#exclusiveRanges ??= mergeRanges(this.#ranges.filter(({ writes }) => writes));
  }

  #setRanges(ranges: readonly RangeLock[]): void {
    this.#ranges = ranges;
    this.#exclusiveRanges = undefined;
  }

  #isInExclusiveRange(key: Key): boolean {
    return this.#ranges.length > 0 &&
      overlapsAny([{ start: key, end: `${key}\0` }], this.exclusiveRanges);
  }

  /** Returns whether the access conflicts with a locked range. */
  isBlockedByRange(touched: Touched): boolean {
    return this.#ranges.some((range) => conflictsWith(touched, range));
  }

  lockRange(range: RangeLock): void {
    this.#setRanges([...this.#ranges, range]);
  }

  unlockRange({ start, end, writes }: RangeLock): void {
    const at = this.#ranges.findIndex((range) =>
      range.start === start && range.end === end && range.writes === writes
    );
    assert(at >= 0, "a range must be locked to be unlocked");
    this.#setRanges(this.#ranges.toSpliced(at, 1));
  }

  /** Releases all locks at once. */
  clear(): void {
    this.#keys = newTree();
    this.#setRanges([]);
  }

  has(key: Key): boolean {
    return this.#keys.has(key) || this.#isInExclusiveRange(key);
  }

  /** Returns whether the key is locked exclusively. */
  isWriting(key: Key): boolean {
    return this.#keys.get(key)?.writes === true || this.#isInExclusiveRange(key);
  }

  /** Yields the singly locked keys of [start, end) in either order. `end` may be unbounded. */
  *within(start: Key, end: Key | undefined, reverse = false): Generator<Key, void> {
    const pairs = reverse
      ? this.#keys.entriesReversed(end, undefined, true)
      : this.#keys.entries(start);
    for (const [key] of pairs) {
      if (reverse ? key < start : end !== undefined && key >= end) return;
      yield key;
    }
  }

  /** Returns whether the key can be locked: it is unlocked, or both locks would be shared. */
  isFree(key: Key, writes: boolean): boolean {
    const lock = this.#keys.get(key);
    return lock === undefined || !(writes || lock.writes);
  }

  /** Returns whether all keys among the accesses can be locked. */
  areFree(accesses: readonly Touched[]): boolean {
    return this.#keys.size === 0 ||
      accesses.every(({ start, isRange, writes }) => isRange || this.isFree(start, writes));
  }

  /** Locks each key of one transaction once, exclusively if it is written. They must be free. */
  lockKeys(accesses: readonly Touched[]): void {
    const read = new Set<Key>();
    for (const { start, isRange, writes } of accesses) {
      if (isRange) continue;
      if (writes) this.#keys.set(start, EXCLUSIVE);
      else read.add(start);
    }
    for (const key of read) if (!this.isWriting(key)) this.lock(key, false);
  }

  lock(key: Key, writes: boolean): void {
    if (this.#keys.set(key, writes ? EXCLUSIVE : SHARED, false)) return;
    assert(this.isFree(key, writes), "an exclusive lock must have a single holder");
    this.#keys.set(key, { holders: this.#keys.get(key)!.holders + 1, writes });
  }

  unlock(key: Key): void {
    const lock = this.#keys.get(key);
    assert(lock !== undefined, "a key must be locked to be unlocked");
    if (lock.holders === 1) this.#keys.delete(key);
    else this.#keys.set(key, { ...lock, holders: lock.holders - 1 });
  }
}
