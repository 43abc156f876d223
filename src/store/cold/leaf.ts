// Leaf of the cold index: a sorted run of entries with prefix compression, as in a LevelDB block.
//
// Checkpoints store leaves as they are, so this layout is a disk format. Numbers in the body are
// LEB128 varints, except for the content type.
//
//   size  field
//   1     length of the longest prefix shared with the previous key; 0 in the first entry
//   1     length of the suffix
//   1     length of the body in 6 bits; 0x40 has expiry, 0x80 has create revision
//   …     suffix
//   …     body: [expiry] | content type u8 | revision | [create revision]
//               | stored length * 2, plus 1 if compressed | address, or the bytes of an inline value

import { copyRange, latin1FromRange, NO_BYTES } from "../../base/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import { COLD_INLINE_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { KeyView } from "../records/key_view.ts";
import type { StoredExpiry } from "../stored_expiry.ts";
import type { Key } from "../types.ts";
import type { ValueAddress } from "./value_log.ts";

/** Maximum size of a cold key, whose length takes one byte here and in value files. */
export const COLD_KEY_SIZE_BYTES_MAX = 255;
export const HEAD_BYTES = 3;
const BODY_LENGTH_MASK = 0x3f;
const WITH_EXPIRY = 0x40;
const WITH_CREATE_REVISION = 0x80;
/**
 * Granularity of a leaf's buffer, which follows the leaf's contents so that splits waste little.
 */
const CAPACITY_STEP_BYTES = 256;
/** Memory of a leaf's object, fence, typed array and buffer header in V8. */
const LEAF_OVERHEAD_BYTES = 320;

/** Bytes that `Leaf.#replace` inserts: at most one entry and the head of the next. */
const scratch = new Uint8Array(2 * HEAD_BYTES + COLD_KEY_SIZE_BYTES_MAX + BODY_LENGTH_MASK);
const scratchKey = new Uint8Array(COLD_KEY_SIZE_BYTES_MAX);
const scratchView = new KeyView();

/** Offset after the varint that `readVarint` read last. */
let varintEnd = 0;

function readVarint(bytes: Uint8Array, at: number): number {
  let byte = bytes[at++];
  let value = byte & 0x7f;
  for (let scale = 0x80; byte >= 0x80; scale *= 0x80) {
    byte = bytes[at++];
    value += (byte & 0x7f) * scale;
  }
  varintEnd = at;
  return value;
}

/** Writes a varint to `scratch`, and returns its end. */
function writeVarint(at: number, value: number): number {
  for (; value >= 0x80; value = Math.floor(value / 0x80)) scratch[at++] = value & 0x7f | 0x80;
  scratch[at] = value;
  return at + 1;
}

function writeHead(at: number, shared: number, suffixLength: number, flags: number): number {
  scratch[at] = shared;
  scratch[at + 1] = suffixLength;
  scratch[at + 2] = flags;
  return at + HEAD_BYTES;
}

/** Returns the offset after the entry at `at`. */
export function skipEntry(bytes: Uint8Array, at: number): number {
  return at + HEAD_BYTES + bytes[at + 1] + (bytes[at + 2] & BODY_LENGTH_MASK);
}

/** Returns the expiry of the entry at `at`, or Infinity if it has none. */
export function readExpiry(bytes: Uint8Array, at: number): StoredExpiry {
  if ((bytes[at + 2] & WITH_EXPIRY) === 0) return Infinity;
  return readVarint(bytes, at + HEAD_BYTES + bytes[at + 1]);
}

/** Turns the previous key in `key` into the key of the entry at `at`, and returns its length. */
export function readKey(bytes: Uint8Array, at: number, key: Uint8Array): number {
  const suffixAt = at + HEAD_BYTES;
  copyRange(bytes, suffixAt, suffixAt + bytes[at + 1], key, bytes[at]);
  return bytes[at] + bytes[at + 1];
}

/** Reusable decoded body of an entry. */
export class EntryBody {
  /** Expiry, or Infinity for none. */
  expiresAtMs: StoredExpiry = Infinity;
  /** Position of the content type in the index's table. */
  type = 0;
  revision: Revision = 0;
  createRevision: Revision = 0;
  /** Size of the value's payload, without its codec byte and lengths. */
  storedLength = 0;
  isCompressed = false;
  address: ValueAddress = 0;
  /** Buffer and offset of the inline value. After `read`, the offset is otherwise the address's. */
  bytes: Uint8Array = NO_BYTES;
  valueAt = 0;

  get isInline(): boolean {
    return !this.isCompressed && this.storedLength <= COLD_INLINE_SIZE_BYTES_MAX;
  }

  /** Decodes the body of the entry at `at`, and returns the offset after its last field. */
  read(bytes: Uint8Array, at: number): number {
    const flags = bytes[at + 2];
    this.expiresAtMs = readExpiry(bytes, at);
    const typeAt = flags & WITH_EXPIRY ? varintEnd : at + HEAD_BYTES + bytes[at + 1];
    this.type = bytes[typeAt];
    this.revision = readVarint(bytes, typeAt + 1);
    this.createRevision = flags & WITH_CREATE_REVISION
      ? readVarint(bytes, varintEnd)
      : this.revision;
    const size = readVarint(bytes, varintEnd);
    this.storedLength = Math.floor(size / 2);
    this.isCompressed = (size & 1) === 1;
    this.bytes = bytes;
    this.valueAt = varintEnd;
    if (this.isInline) return varintEnd + this.storedLength;
    this.address = readVarint(bytes, varintEnd);
    return varintEnd;
  }
}

/** Encodes an entry at the start of `scratch`, and returns its end. */
function writeEntry(key: KeyView, shared: number, body: EntryBody): number {
  copyRange(key.bytes, key.at + shared, key.at + key.length, scratch, HEAD_BYTES);
  const bodyAt = HEAD_BYTES + key.length - shared;
  let at = bodyAt;
  let flags = 0;
  if (body.expiresAtMs !== Infinity) {
    flags |= WITH_EXPIRY;
    at = writeVarint(at, body.expiresAtMs);
  }
  scratch[at++] = body.type;
  at = writeVarint(at, body.revision);
  if (body.createRevision !== body.revision) {
    flags |= WITH_CREATE_REVISION;
    at = writeVarint(at, body.createRevision);
  }
  at = writeVarint(at, body.storedLength * 2 + Number(body.isCompressed));
  if (body.isInline) {
    copyRange(body.bytes, body.valueAt, body.valueAt + body.storedLength, scratch, at);
    at += body.storedLength;
  } else at = writeVarint(at, body.address);
  writeHead(0, shared, key.length - shared, flags | at - bodyAt);
  return at;
}

/** Result of the most recent `Leaf.seek`, which all leaves share. */
export const sought = {
  /** Offset of the first entry whose key is not below the sought key. */
  at: 0,
  /** Lengths of the sought key's common prefixes with the preceding entry and with that entry. */
  sharedBefore: 0,
  sharedAfter: 0,
};

export class Leaf {
  /** Separator: above all keys of earlier leaves, and at most this leaf's first key. */
  readonly fence: string;
  /** Token of the only index that may change this leaf in place. */
  readonly owner: object;
  bytes: Uint8Array;
  /** Size of the entries. */
  used: number;
  /** Lowest expiry of the entries, or Infinity. The index maintains it. */
  dueMs: StoredExpiry = Infinity;
  /** Lowest marked expiry of the entries, or Infinity. The index maintains it too. */
  markedDueMs: StoredExpiry = Infinity;

  constructor(fence: string, owner: object, bytes: Uint8Array = NO_BYTES, used = bytes.length) {
    this.fence = fence;
    this.owner = owner;
    this.bytes = bytes;
    this.used = used;
  }

  get sizeBytes(): number {
    return LEAF_OVERHEAD_BYTES + this.bytes.length;
  }

  copy(owner: object): Leaf {
    const copy = new Leaf(this.fence, owner, this.bytes.slice(), this.used);
    copy.dueMs = this.dueMs;
    copy.markedDueMs = this.markedDueMs;
    return copy;
  }

  /**
   * Searches for `key`, sets `sought`, and returns whether the key exists. Prefix lengths decide
   * the order of most entries, so their suffixes are not read.
   */
  seek(key: KeyView): boolean {
    const { bytes, used } = this;
    const { bytes: keyBytes, at: wantedAt, length } = key;
    let matched = 0;
    let same = 0;
    let at = 0;
    for (; at < used; at = skipEntry(bytes, at)) {
      same = bytes[at];
      if (same > matched) continue;
      if (same < matched) break;
      const keyAt = at + HEAD_BYTES - same;
      const keyLength = same + bytes[at + 1];
      const end = keyLength < length ? keyLength : length;
      while (same < end && bytes[keyAt + same] === keyBytes[wantedAt + same]) same++;
      if (same === length || same < end && bytes[keyAt + same] > keyBytes[wantedAt + same]) break;
      matched = same;
    }
    sought.at = at;
    sought.sharedBefore = matched;
    sought.sharedAfter = same;
    return at < used && same === length && bytes[at] + bytes[at + 1] === length;
  }

  /** Inserts the absent key of the most recent `seek`. */
  insert(key: KeyView, body: EntryBody): void {
    const { bytes } = this;
    const { at, sharedBefore, sharedAfter } = sought;
    const end = writeEntry(key, sharedBefore, body);
    if (at === this.used) return this.#replace(at, at, end);
    const saved = sharedAfter - bytes[at];
    const length = writeHead(end, sharedAfter, bytes[at + 1] - saved, bytes[at + 2]);
    this.#replace(at, at + HEAD_BYTES + saved, length);
  }

  /** Removes the entry at `at`. Its successor takes over the part of the suffix that it shared. */
  remove(at: number): void {
    const { bytes } = this;
    const next = skipEntry(bytes, at);
    const taken = next === this.used ? 0 : bytes[next] - bytes[at];
    if (taken <= 0) return this.#replace(at, next, 0);
    writeHead(0, bytes[at], bytes[next + 1] + taken, bytes[next + 2]);
    copyRange(bytes, at + HEAD_BYTES, at + HEAD_BYTES + taken, scratch, HEAD_BYTES);
    this.#replace(at, next + HEAD_BYTES, HEAD_BYTES + taken);
  }

  /** Overwrites the address of the entry at `at`, which starts at `addressAt`. */
  setAddress(at: number, addressAt: number, address: ValueAddress): void {
    const end = skipEntry(this.bytes, at);
    const length = writeVarint(0, address);
    this.bytes[at + 2] += length - (end - addressAt);
    this.#replace(addressAt, end, length);
  }

  /** Returns the key of the entry at `at`, in a view that the next call overwrites. */
  keyAt(at: number): KeyView {
    let length = 0;
    for (let i = 0; i <= at; i = skipEntry(this.bytes, i)) {
      length = readKey(this.bytes, i, scratchKey);
    }
    scratchView.take(scratchKey, 0, length);
    return scratchView;
  }

  /** Yields the offsets and keys of the entries before `end`, in descending order. */
  *entriesBefore(end: number): Generator<readonly [number, Key], void> {
    const { bytes } = this;
    const offsets: number[] = [];
    for (let at = 0; at < end; at = skipEntry(bytes, at)) offsets.push(at);
    const key = new Uint8Array(COLD_KEY_SIZE_BYTES_MAX);
    /** Length of the prefix of `key` that is already that of the current entry. */
    let known = 0;
    for (let i = offsets.length - 1; i >= 0; i--) {
      const at = offsets[i];
      const length = bytes[at] + bytes[at + 1];
      // Each missing byte is in the suffix of the nearest entry that does not share it.
      for (let from = i, missing = length; missing > known; from--) {
        const shared = bytes[offsets[from]];
        if (shared >= missing) continue;
        const suffixAt = offsets[from] + HEAD_BYTES;
        copyRange(bytes, suffixAt, suffixAt + missing - shared, key, shared);
        missing = shared;
      }
      known = bytes[at];
      yield [at, latin1FromRange(key, 0, length)];
    }
  }

  /**
   * Returns the offset of the last entry that starts by the middle, or else of the second entry.
   */
  findMiddle(): number {
    let at = skipEntry(this.bytes, 0);
    while (at < this.used && skipEntry(this.bytes, at) <= this.used / 2) {
      at = skipEntry(this.bytes, at);
    }
    return at;
  }

  /** Moves the entries from `at` on to a new leaf. Both leaves must keep an entry. */
  split(at: number): Leaf {
    const { bytes, used } = this;
    const shared = bytes[at];
    const key = this.keyAt(at);
    const upper = new Leaf(key.start(shared + 1), this.owner, bytes.subarray(at, used));
    upper.#resize(upper.used + shared);
    writeHead(0, 0, key.length, bytes[at + 2]);
    copyRange(key.bytes, 0, shared, scratch, HEAD_BYTES);
    upper.#replace(0, HEAD_BYTES, HEAD_BYTES + shared);
    this.#replace(at, used, 0);
    return upper;
  }

  /** Appends the entries of the following leaf, which stays unchanged. */
  absorb(upper: Leaf): void {
    if (upper.used === 0) return;
    const { bytes } = upper;
    this.seek(upper.keyAt(0));
    const shared = sought.sharedBefore;
    const at = this.used;
    this.#resize(at + upper.used);
    this.bytes.set(bytes.subarray(0, upper.used), at);
    this.used += upper.used;
    this.#replace(at, at + HEAD_BYTES + shared, writeHead(0, shared, bytes[1] - shared, bytes[2]));
  }

  /** Counts the entries that have an expiry. */
  countExpiring(): number {
    const { bytes, used } = this;
    let count = 0;
    for (let at = 0; at < used; at = skipEntry(bytes, at)) if (bytes[at + 2] & WITH_EXPIRY) count++;
    return count;
  }

  /** Returns the lowest expiry that is at least `floorMs`, or Infinity. */
  findEarliestExpiry(floorMs = 0): StoredExpiry {
    const { bytes, used } = this;
    let earliestMs = Infinity;
    for (let at = 0; at < used && earliestMs > floorMs; at = skipEntry(bytes, at)) {
      const expiry = readExpiry(bytes, at);
      if (expiry >= floorMs) earliestMs = Math.min(earliestMs, expiry);
    }
    return earliestMs;
  }

  /** Returns the offset of the entry after (`afterMs`, `afterAt`) by expiry and key, or -1. */
  findNextDue(afterMs: StoredExpiry, afterAt: number): number {
    const { bytes, used } = this;
    let found = -1;
    let foundMs = Infinity;
    for (let at = 0; at < used && foundMs > afterMs; at = skipEntry(bytes, at)) {
      const expiresAtMs = readExpiry(bytes, at);
      if (expiresAtMs >= foundMs || expiresAtMs < afterMs) continue;
      if (expiresAtMs === afterMs && at <= afterAt) continue;
      found = at;
      foundMs = expiresAtMs;
    }
    return found;
  }

  /** Replaces the bytes of [start, end) with the first `length` bytes of `scratch`. */
  #replace(start: number, end: number, length: number): void {
    const used = this.used + length - (end - start);
    if (used > this.bytes.length) this.#resize(used);
    if (end < this.used) this.bytes.copyWithin(start + length, end, this.used);
    copyRange(scratch, 0, length, this.bytes, start);
    this.used = used;
    if (this.bytes.length - used >= 1.5 * CAPACITY_STEP_BYTES) this.#resize(used);
  }

  /** Moves the entries to a new buffer of at least `sizeBytes`. */
  #resize(sizeBytes: number): void {
    const bytes = new Uint8Array(Math.ceil(sizeBytes / CAPACITY_STEP_BYTES) * CAPACITY_STEP_BYTES);
    bytes.set(this.bytes.subarray(0, this.used));
    this.bytes = bytes;
  }
}
