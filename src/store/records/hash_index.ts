// Hash index from keys to slots, using extendible hashing (Fagin et al., 1979). Within a segment it
// uses linear probing with backward-shift deletion.
//
// The index grows one small segment at a time, and clones share segments copy-on-write. It stores
// only hashes and slots, and the caller compares the keys. With too many collisions it omits a slot
// and reports this in `mayMiss`. The caller then searches the ordered index (`ordered_index.ts`).

import { HASH_SEGMENT_ENTRIES_MAX, HASH_SEGMENT_ENTRIES_MIN } from "../../base/limits.ts";

/** Usual relative capacity of each half after a split, so that it grows once before the next. */
const HALF_SHARE = 5 / 8;
/** Maximum load factor of a segment. */
const FILL_MAX = 0.85;
/** Maximum number of hash bits that index the directory. Only deliberate collisions need more. */
const DEPTH_MAX = 20;

/** Size of a segment's header: entry count, local depth, and whether a slot was omitted. */
const HEAD_WORDS = 3;
const COUNT = 0;
const DEPTH = 1;
const INCOMPLETE = 2;

/** Number of high hash bits by which a bulk insert sorts its hashes. */
const SORT_BITS = 10;
const SORT_GROUPS = 1 << SORT_BITS;
const SORT_SHIFT = 32 - SORT_BITS;

/** Sentinel that is not a valid slot. */
export const NO_SLOT = 0xffffffff;

/** Returns whether `slot` holds the key that is being looked up. */
export type Matches = (slot: number) => boolean;

function newSegment(entries: number, depth: number): Uint32Array {
  const words = new Uint32Array(HEAD_WORDS + 2 * entries);
  words[DEPTH] = depth;
  return words;
}

/** Returns the capacity for a segment that expects `count` slots, plus four standard deviations. */
function entriesFor(count: number): number {
  return Math.max(HASH_SEGMENT_ENTRIES_MIN, Math.ceil((count + 4 * Math.sqrt(count)) / FILL_MAX));
}

/**
 * Returns the home position of a hash. It uses the low bits, as the directory uses the high bits.
 */
function homePosition(hash: number, entries: number): number {
  return ((hash & 0xffff) * entries) >>> 16;
}

/** Inserts into a segment that has space. An entry is [hash, slot + 1], and 0 marks it as empty. */
function insertIntoSegment(words: Uint32Array, hash: number, slot: number): void {
  const entries = (words.length - HEAD_WORDS) >>> 1;
  let at = homePosition(hash, entries);
  while (words[HEAD_WORDS + 2 * at + 1] !== 0) if (++at === entries) at = 0;
  words[HEAD_WORDS + 2 * at] = hash;
  words[HEAD_WORDS + 2 * at + 1] = slot + 1;
  words[COUNT]++;
}

// Each bulk loop is a separate function, so that V8 can optimize it while it runs.

/** Returns the start index of each bucket for a counting sort by the high hash bits. */
function groupStarts(hashes: Uint32Array): Uint32Array {
  const starts = new Uint32Array(SORT_GROUPS + 1);
  for (let i = 0; i < hashes.length; i++) starts[(hashes[i] >>> SORT_SHIFT) + 1]++;
  for (let group = 0; group < SORT_GROUPS; group++) starts[group + 1] += starts[group];
  return starts;
}

/**
 * Returns (hash, slot) pairs sorted by bucket. This advances `starts` to the ends of the buckets.
 */
function sortedPairs(hashes: Uint32Array, first: number, starts: Uint32Array): Uint32Array {
  const pairs = new Uint32Array(2 * hashes.length);
  for (let i = 0; i < hashes.length; i++) {
    const hash = hashes[i];
    const at = 2 * starts[hash >>> SORT_SHIFT]++;
    pairs[at] = hash;
    pairs[at + 1] = first + i;
  }
  return pairs;
}

/** Index of slots by the hash of their key. */
export class HashIndex {
  readonly #matches: Matches;
  #segments: Uint32Array[] = [newSegment(HASH_SEGMENT_ENTRIES_MIN, 0)];
  /**
   * Whether this table is the sole owner of each segment. Only owned segments are written in place.
   */
  #owned: boolean[] = [true];
  /** Total length of the segments. */
  #wordCount = this.#segments[0].length;
  /** Segment number for each value of the high hash bits. */
  #directory = new Uint32Array(1);
  #depth = 0;

  constructor(matches: Matches) {
    this.#matches = matches;
  }

  /** Returns a copy that is isolated from later changes on either side. */
  clone(matches: Matches): HashIndex {
    const copy = new HashIndex(matches);
    copy.#segments = this.#segments.slice();
    copy.#owned = new Array(this.#segments.length).fill(false);
    this.#owned = copy.#owned.slice();
    copy.#wordCount = this.#wordCount;
    copy.#directory = this.#directory.slice();
    copy.#depth = this.#depth;
    return copy;
  }

  /**
   * Presizes the table for about `count` slots, so that inserting them causes no rehashing. All
   * segments initially share one empty array, and are allocated on their first write.
   */
  reserve(count: number): void {
    let depth = 0;
    while (depth < DEPTH_MAX && entriesFor(count / 2 ** depth) > HASH_SEGMENT_ENTRIES_MAX) depth++;
    const entries = Math.min(HASH_SEGMENT_ENTRIES_MAX, entriesFor(count / 2 ** depth));
    const before = this.#segments;
    this.#segments = new Array(2 ** depth).fill(newSegment(entries, depth));
    this.#wordCount = 2 ** depth * this.#segments[0].length;
    this.#owned = new Array(2 ** depth).fill(false);
    this.#directory = Uint32Array.from({ length: 2 ** depth }, (_, i) => i);
    this.#depth = depth;
    for (const words of before) {
      for (let i = HEAD_WORDS; i < words.length; i += 2) {
        if (words[i + 1] !== 0) this.insert(words[i], words[i + 1] - 1);
      }
    }
  }

  /** Allocates a segment that `reserve` has planned. Returns false if there is no such segment. */
  makeSegment(segment: number): boolean {
    if (segment >= this.#segments.length) return false;
    this.#own(segment);
    return true;
  }

  /** Memory used, including shared segments. */
  get sizeBytes(): number {
    return (this.#directory.length + this.#wordCount) * 4;
  }

  #segmentOf(hash: number): number {
    return this.#depth === 0 ? 0 : this.#directory[hash >>> (32 - this.#depth)];
  }

  /** Returns the matching slot, or `NO_SLOT` if the table has none. */
  find(hash: number): number {
    const words = this.#segments[this.#segmentOf(hash)];
    const entries = (words.length - HEAD_WORDS) >>> 1;
    let at = homePosition(hash, entries);
    for (;;) {
      const slot = words[HEAD_WORDS + 2 * at + 1];
      if (slot === 0) return NO_SLOT;
      if (words[HEAD_WORDS + 2 * at] === hash && this.#matches(slot - 1)) return slot - 1;
      if (++at === entries) at = 0;
    }
  }

  /** Returns whether a key with this hash may exist although `find` does not return it. */
  mayMiss(hash: number): boolean {
    return this.#segments[this.#segmentOf(hash)][INCOMPLETE] !== 0;
  }

  /** Inserts a slot that is not in the table. */
  insert(hash: number, slot: number): void {
    for (;;) {
      const segment = this.#segmentOf(hash);
      const words = this.#own(segment);
      const entries = (words.length - HEAD_WORDS) >>> 1;
      if (words[COUNT] < Math.floor(entries * FILL_MAX)) {
        return insertIntoSegment(words, hash, slot);
      }
      if (entries < HASH_SEGMENT_ENTRIES_MAX) this.#resize(segment, words, entries * 2);
      else if (words[DEPTH] < DEPTH_MAX) this.#split(segment, words);
      else {
        words[INCOMPLETE] = 1;
        return;
      }
    }
  }

  /**
   * Inserts the slots `first`, `first + 1`, … with the given hashes. It inserts in hash order to
   * keep the current segment in the CPU cache, because cache misses would otherwise dominate.
   */
  insertAll(hashes: Uint32Array, first: number): void {
    const pairs = sortedPairs(hashes, first, groupStarts(hashes));
    for (let i = 0; i < pairs.length;) {
      const placed = this.#insertRun(pairs, i);
      // The segment is full, and must grow or split.
      if (placed === i) this.insert(pairs[i], pairs[i + 1]);
      i = placed === i ? i + 2 : placed;
    }
  }

  /**
   * Inserts pairs starting at `from` while they fit in the same segment. Returns where it stopped.
   */
  #insertRun(pairs: Uint32Array, from: number): number {
    const segment = this.#segmentOf(pairs[from]);
    const words = this.#own(segment);
    const entries = (words.length - HEAD_WORDS) >>> 1;
    const end = Math.min(
      pairs.length,
      from + 2 * (Math.floor(entries * FILL_MAX) - words[COUNT]),
    );
    let i = from;
    for (; i < end; i += 2) {
      const hash = pairs[i];
      if (this.#segmentOf(hash) !== segment) break;
      let at = HEAD_WORDS + 2 * homePosition(hash, entries);
      while (words[at + 1] !== 0) if ((at += 2) === words.length) at = HEAD_WORDS;
      words[at] = hash;
      words[at + 1] = pairs[i + 1] + 1;
    }
    words[COUNT] += (i - from) >>> 1;
    return i;
  }

  /** Removes a slot. Does nothing if the slot was omitted. */
  remove(hash: number, slot: number): void {
    const words = this.#own(this.#segmentOf(hash));
    const entries = (words.length - HEAD_WORDS) >>> 1;
    let hole = homePosition(hash, entries);
    while (words[HEAD_WORDS + 2 * hole + 1] !== slot + 1) {
      if (words[HEAD_WORDS + 2 * hole + 1] === 0) return;
      if (++hole === entries) hole = 0;
    }
    words[COUNT]--;
    // Backward shift: a later entry moves into the hole unless its home lies between the two.
    for (let at = hole;;) {
      if (++at === entries) at = 0;
      const moved = words[HEAD_WORDS + 2 * at + 1];
      if (moved === 0) break;
      const home = homePosition(words[HEAD_WORDS + 2 * at], entries);
      if (hole <= at ? hole < home && home <= at : hole < home || home <= at) continue;
      words[HEAD_WORDS + 2 * hole] = words[HEAD_WORDS + 2 * at];
      words[HEAD_WORDS + 2 * hole + 1] = moved;
      hole = at;
    }
    words[HEAD_WORDS + 2 * hole + 1] = 0;
  }

  /** Halves the segment of `hash` if it is less than a quarter full. */
  shrink(hash: number): void {
    const segment = this.#segmentOf(hash);
    const words = this.#segments[segment];
    const half = (words.length - HEAD_WORDS) >>> 2;
    if (half < HASH_SEGMENT_ENTRIES_MIN || 2 * words[COUNT] >= half) return;
    this.#resize(segment, words, half);
  }

  #own(segment: number): Uint32Array {
    if (!this.#owned[segment]) {
      this.#segments[segment] = this.#segments[segment].slice();
      this.#owned[segment] = true;
    }
    return this.#segments[segment];
  }

  #resize(segment: number, words: Uint32Array, entries: number): void {
    const resized = newSegment(Math.min(entries, HASH_SEGMENT_ENTRIES_MAX), words[DEPTH]);
    resized[INCOMPLETE] = words[INCOMPLETE];
    for (let i = HEAD_WORDS; i < words.length; i += 2) {
      if (words[i + 1] !== 0) insertIntoSegment(resized, words[i], words[i + 1] - 1);
    }
    this.#segments[segment] = resized;
    this.#wordCount += resized.length - words.length;
  }

  /** Splits a full segment in two by the next hash bit. */
  #split(segment: number, words: Uint32Array): void {
    const depth = words[DEPTH];
    if (depth === this.#depth) {
      const doubled = new Uint32Array(this.#directory.length * 2);
      for (let i = 0; i < doubled.length; i++) doubled[i] = this.#directory[i >>> 1];
      this.#directory = doubled;
      this.#depth++;
    }
    const bit = 31 - depth;
    const counts = [0, 0];
    for (let i = HEAD_WORDS; i < words.length; i += 2) {
      if (words[i + 1] !== 0) counts[words[i] >>> bit & 1]++;
    }
    const [low, high] = counts.map((count) =>
      newSegment(
        HASH_SEGMENT_ENTRIES_MAX *
          (count < HASH_SEGMENT_ENTRIES_MAX * HALF_SHARE * FILL_MAX ? HALF_SHARE : 1),
        depth + 1,
      )
    );
    let hash = 0;
    for (let i = HEAD_WORDS; i < words.length; i += 2) {
      if (words[i + 1] === 0) continue;
      hash = words[i];
      insertIntoSegment((hash >>> bit & 1) === 0 ? low : high, hash, words[i + 1] - 1);
    }
    this.#segments[segment] = low;
    this.#segments.push(high);
    this.#wordCount += low.length + high.length - words.length;
    this.#owned.push(true);
    // The segment's directory entries are contiguous. Their upper half now points to the new
    // segment.
    const spare = this.#depth - depth;
    const first = depth === 0 ? 0 : hash >>> (32 - depth) << spare;
    const count = 2 ** spare;
    this.#directory.fill(this.#segments.length - 1, first + count / 2, first + count);
  }
}
