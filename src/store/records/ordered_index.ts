// Ordered index of slots: a two-level copy-on-write B+ tree, with prefix truncation as in Bayer and
// Unterauer, "Prefix B-trees" (1977).
//
// Leaves do not store keys. For each slot they store a hint: the four bytes after the leaf's common
// prefix. A search compares hints, and reads only one or two keys from the record heap.

import { assert } from "../../base/assert.ts";
import { INDEX_LEAF_SLOTS, INDEX_LEAF_SLOTS_MIN } from "../../base/limits.ts";
import { KeyView } from "./key_view.ts";

// Leaf layout, in 32-bit words: slot count | length of a prefix common to all keys | slots | hints.
const COUNT = 0;
const SHARED = 1;
const SLOTS = 2;
const HINTS = SLOTS + INDEX_LEAF_SLOTS;
const LEAF_WORDS = HINTS + INDEX_LEAF_SLOTS;

/**
 * Number of leading bytes common to all hints at which a split recomputes them from later bytes.
 */
const IDLE_HINT_BYTES = 2;

/** Points `into` at the stored sort key of `slot`. */
export type SortKeyOf = (slot: number, into: KeyView) => void;

/** Scratch views of sort keys. */
const other = new KeyView();
const third = new KeyView();

/**
 * Ordered set of slots. Sort keys must be unique, and must not change while they are in the set.
 */
export class OrderedIndex {
  readonly #sortKeyOf: SortKeyOf;
  /** Leaves in key order. No leaf is empty. */
  #leaves: Uint32Array[] = [];
  /**
   * Separator of each leaf: above all earlier keys, and at most its first key. Index 0 is unused.
   */
  #fences: string[] = [];
  /** Whether this index is the sole owner of each leaf. Only owned leaves are written in place. */
  #owned: boolean[] = [];
  #size = 0;
  /** Whether the last `#positionIn` found an exact match. */
  #found = false;

  constructor(sortKeyOf: SortKeyOf) {
    this.#sortKeyOf = sortKeyOf;
  }

  /** Returns a copy that is isolated from later changes on either side. */
  clone(sortKeyOf: SortKeyOf): OrderedIndex {
    const copy = new OrderedIndex(sortKeyOf);
    copy.#leaves = this.#leaves.slice();
    copy.#fences = this.#fences.slice();
    copy.#owned = new Array(this.#leaves.length).fill(false);
    this.#owned = copy.#owned.slice();
    copy.#size = this.#size;
    return copy;
  }

  get size(): number {
    return this.#size;
  }

  /** Memory used by the leaves, including shared leaves. */
  get sizeBytes(): number {
    return this.#leaves.length * LEAF_WORDS * 4;
  }

  // ------------------------------------------------------------------------------------- searching

  /** Returns the index of the leaf whose range contains `key`. */
  #leafFor(key: KeyView): number {
    const fences = this.#fences;
    let low = 0;
    let high = fences.length;
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      if (key.compareText(fences[middle]) >= 0) low = middle;
      else high = middle;
    }
    return low;
  }

  /** Returns the number of slots in `leaf` that sort before `key`. */
  #positionIn(leaf: Uint32Array, key: KeyView): number {
    this.#found = false;
    const count = leaf[COUNT];
    const shared = leaf[SHARED];
    if (shared > 0) {
      this.#sortKeyOf(leaf[SLOTS], other);
      const same = key.shared(other, shared);
      if (same < shared) return key.compare(other, same) < 0 ? 0 : count;
    }
    const hint = key.wordAt(shared);
    const low = firstHint(leaf, 0, count, hint);
    if (low === count || leaf[HINTS + low] !== hint) return low;
    const isAlone = low + 1 === count || leaf[HINTS + low + 1] !== hint;
    return this.#placeAmong(
      leaf,
      key,
      low,
      isAlone ? low + 1 : firstHint(leaf, low, count, hint + 1),
    );
  }

  /**
   * Finishes `#positionIn` with a binary search over [low, high), whose hints equal that of `key`.
   */
  #placeAmong(leaf: Uint32Array, key: KeyView, low: number, high: number): number {
    while (low < high) {
      const middle = (low + high) >>> 1;
      this.#sortKeyOf(leaf[SLOTS + middle], other);
      const order = key.compare(other);
      if (order === 0) {
        this.#found = true;
        return middle;
      }
      if (order > 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the slot with this sort key, or undefined if there is none. */
  find(key: KeyView): number | undefined {
    if (this.#size === 0) return undefined;
    const leaf = this.#leaves[this.#leafFor(key)];
    const position = this.#positionIn(leaf, key);
    return this.#found ? leaf[SLOTS + position] : undefined;
  }

  first(): number | undefined {
    return this.#size === 0 ? undefined : this.#leaves[0][SLOTS];
  }

  /** Returns the number of slots that sort before `key`. It costs one addition per leaf. */
  findRank(key: KeyView): number {
    if (this.#size === 0) return 0;
    const at = this.#leafFor(key);
    let rank = this.#positionIn(this.#leaves[at], key);
    for (let i = 0; i < at; i++) rank += this.#leaves[i][COUNT];
    return rank;
  }

  /** Returns the slot that has `rank` slots before it, which must exist. */
  findAt(rank: number): number {
    let at = 0;
    while (rank >= this.#leaves[at][COUNT]) rank -= this.#leaves[at++][COUNT];
    return this.#leaves[at][SLOTS + rank];
  }

  /** Returns whether `key` is greater than all sort keys. */
  endsBefore(key: KeyView): boolean {
    const leaf = this.#leaves.at(-1);
    if (leaf === undefined) return true;
    this.#sortKeyOf(leaf[SLOTS + leaf[COUNT] - 1], other);
    return key.compare(other) > 0;
  }

  // -------------------------------------------------------------------------------------- changing

  /** Appends a slot. Returns false, and adds nothing, unless its key is greater than all others. */
  append(key: KeyView, slot: number): boolean {
    const last = this.#leaves.length - 1;
    let shared = key.length;
    if (last >= 0) {
      const leaf = this.#leaves[last];
      this.#sortKeyOf(leaf[SLOTS + leaf[COUNT] - 1], other);
      shared = key.shared(other);
      if (key.compare(other, shared) <= 0) return false;
    }
    if (last < 0 || this.#leaves[last][COUNT] === INDEX_LEAF_SLOTS) {
      const leaf = new Uint32Array(LEAF_WORDS);
      leaf[SHARED] = key.length;
      this.#addLeaf(last + 1, leaf, key.start(Math.min(key.length, shared + 1)));
      shared = key.length;
    }
    const leaf = this.#own(this.#leaves.length - 1);
    if (shared < leaf[SHARED]) this.#makeHints(leaf, shared);
    insertAt(leaf, leaf[COUNT], slot, key.wordAt(leaf[SHARED]));
    this.#size++;
    return true;
  }

  /** Inserts a slot that is not in the index. */
  insert(key: KeyView, slot: number): void {
    const at = this.#leafFor(key);
    // Appending avoids splits, so ascending keys leave full leaves behind.
    if (at >= this.#leaves.length - 1 && this.append(key, slot)) return;
    if (this.#leaves[at][COUNT] === INDEX_LEAF_SLOTS) {
      this.#split(at);
      return this.insert(key, slot);
    }
    const leaf = this.#own(at);
    const position = this.#positionIn(leaf, key);
    if (position === 0 || position === leaf[COUNT]) {
      this.#sortKeyOf(leaf[SLOTS], other);
      const shared = key.shared(other, leaf[SHARED]);
      if (shared < leaf[SHARED]) this.#makeHints(leaf, shared);
    }
    insertAt(leaf, position, slot, key.wordAt(leaf[SHARED]));
    this.#size++;
  }

  /** Removes the slot with this sort key, which must exist. */
  remove(key: KeyView): void {
    const at = this.#leafFor(key);
    const leaf = this.#own(at);
    const position = this.#positionIn(leaf, key);
    assert(this.#found, "a key must be in the ordered index to be removed");
    const count = leaf[COUNT]--;
    leaf.copyWithin(SLOTS + position, SLOTS + position + 1, SLOTS + count);
    leaf.copyWithin(HINTS + position, HINTS + position + 1, HINTS + count);
    this.#size--;
    // Reach: INDEX_LEAF_SLOTS_MIN
    if (count > INDEX_LEAF_SLOTS_MIN) return;
    if (count === 1) this.#dropLeaf(at);
    else if (!this.#join(at)) this.#join(at - 1);
  }

  #split(at: number): void {
    const leaf = this.#own(at);
    const count = leaf[COUNT];
    const leftCount = count >>> 1;
    const upper = new Uint32Array(LEAF_WORDS);
    upper.set(leaf.subarray(SLOTS + leftCount, SLOTS + count), SLOTS);
    upper.set(leaf.subarray(HINTS + leftCount, HINTS + count), HINTS);
    upper[SHARED] = leaf[SHARED];
    upper[COUNT] = count - leftCount;
    leaf[COUNT] = leftCount;
    this.#sortKeyOf(leaf[SLOTS + leftCount - 1], other);
    this.#sortKeyOf(upper[SLOTS], third);
    const fence = third.start(third.shared(other) + 1);
    this.#freshenHints(leaf);
    this.#freshenHints(upper);
    this.#addLeaf(at + 1, upper, fence);
  }

  /** Merges a leaf with its right neighbour if the result is at most 3/4 full. */
  #join(at: number): boolean {
    const next = this.#leaves[at + 1];
    if (at < 0 || next === undefined) return false;
    const count = this.#leaves[at][COUNT];
    if (count + next[COUNT] > INDEX_LEAF_SLOTS * 3 / 4) return false;
    const leaf = this.#own(at);
    leaf.set(next.subarray(SLOTS, SLOTS + next[COUNT]), SLOTS + count);
    leaf[COUNT] += next[COUNT];
    this.#dropLeaf(at + 1);
    this.#makeHints(leaf, this.#sharedIn(leaf));
    return true;
  }

  /** Returns the length of the prefix common to all sort keys in a leaf. */
  #sharedIn(leaf: Uint32Array): number {
    this.#sortKeyOf(leaf[SLOTS], other);
    this.#sortKeyOf(leaf[SLOTS + leaf[COUNT] - 1], third);
    return other.shared(third);
  }

  #makeHints(leaf: Uint32Array, shared: number): void {
    leaf[SHARED] = shared;
    for (let i = 0; i < leaf[COUNT]; i++) {
      this.#sortKeyOf(leaf[SLOTS + i], other);
      leaf[HINTS + i] = other.wordAt(shared);
    }
  }

  /** Recomputes a leaf's hints if their leading bytes no longer distinguish its slots. */
  #freshenHints(leaf: Uint32Array): void {
    const idleBits = Math.clz32(leaf[HINTS] ^ leaf[HINTS + leaf[COUNT] - 1]);
    if (idleBits >= 8 * IDLE_HINT_BYTES) this.#makeHints(leaf, this.#sharedIn(leaf));
  }

  #own(at: number): Uint32Array {
    if (!this.#owned[at]) {
      this.#leaves[at] = this.#leaves[at].slice();
      this.#owned[at] = true;
    }
    return this.#leaves[at];
  }

  #addLeaf(at: number, leaf: Uint32Array, fence: string): void {
    this.#leaves.splice(at, 0, leaf);
    this.#fences.splice(at, 0, fence);
    this.#owned.splice(at, 0, true);
  }

  #dropLeaf(at: number): void {
    this.#leaves.splice(at, 1);
    this.#fences.splice(at, 1);
    this.#owned.splice(at, 1);
  }

  // --------------------------------------------------------------------------------------- walking

  /** Yields the slots at or after `key`. The index must not change during the iteration. */
  *from(key: KeyView): Generator<number> {
    if (this.#size === 0) return;
    let at = this.#leafFor(key);
    let position = this.#positionIn(this.#leaves[at], key);
    for (; at < this.#leaves.length; at++, position = 0) {
      const leaf = this.#leaves[at];
      for (; position < leaf[COUNT]; position++) yield leaf[SLOTS + position];
    }
  }

  /** Yields the slots before `key` in descending order, or all slots if `key` is undefined. */
  *before(key: KeyView | undefined): Generator<number> {
    if (this.#size === 0) return;
    let at = key === undefined ? this.#leaves.length - 1 : this.#leafFor(key);
    let position = key === undefined
      ? this.#leaves[at][COUNT]
      : this.#positionIn(this.#leaves[at], key);
    for (;;) {
      const leaf = this.#leaves[at];
      while (position > 0) yield leaf[SLOTS + --position];
      if (--at < 0) return;
      position = this.#leaves[at][COUNT];
    }
  }
}

function insertAt(leaf: Uint32Array, position: number, slot: number, hint: number): void {
  const count = leaf[COUNT]++;
  if (position < count) {
    leaf.copyWithin(SLOTS + position + 1, SLOTS + position, SLOTS + count);
    leaf.copyWithin(HINTS + position + 1, HINTS + position, HINTS + count);
  }
  leaf[SLOTS + position] = slot;
  leaf[HINTS + position] = hint;
}

/** Returns the first index in [low, high) whose hint is at least `hint`. */
function firstHint(leaf: Uint32Array, low: number, high: number, hint: number): number {
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (leaf[HINTS + middle] < hint) low = middle + 1;
    else high = middle;
  }
  return low;
}
