// Reusable view of a key's bytes in a log entry, a page or a scratch buffer. The indexes hash and
// compare keys through it, so a lookup allocates nothing.

import { latin1FromRange, writeLatin1 } from "../../base/bytes.ts";
import type { RecordPage } from "./record_page.ts";
import type { Key } from "../types.ts";

/** Mutable key view, which is repointed for each lookup. */
export class KeyView {
  #own = new Uint8Array(64);
  bytes: Uint8Array = this.#own;
  at = 0;
  length = 0;

  /** Points the view at a key in `bytes`, which must not change while the view is in use. */
  take(bytes: Uint8Array, at: number, length: number): void {
    this.bytes = bytes;
    this.at = at;
    this.length = length;
  }

  /** Points the view at a copy of a latin1 string. */
  takeKey(key: Key): void {
    if (key.length > this.#own.length) this.#own = new Uint8Array(key.length * 2);
    writeLatin1(this.#own, 0, key);
    this.take(this.#own, 0, key.length);
  }

  /**
   * Returns a 32-bit hash: MurmurHash3 (Appleby), except that trailing bytes are mixed
   * individually.
   */
  hash(): number {
    const { bytes, at, length } = this;
    let hash = length;
    let i = 0;
    for (; i + 4 <= length; i += 4) {
      const from = at + i;
      const word = bytes[from] | bytes[from + 1] << 8 | bytes[from + 2] << 16 |
        bytes[from + 3] << 24;
      const mixed = Math.imul(word, 0xcc9e2d51);
      hash ^= Math.imul(mixed << 15 | mixed >>> 17, 0x1b873593);
      hash = (Math.imul(hash << 13 | hash >>> 19, 5) + 0xe6546b64) | 0;
    }
    for (; i < length; i++) hash = Math.imul(hash ^ bytes[at + i], 0x01000193);
    hash = Math.imul(hash ^ hash >>> 16, 0x85ebca6b);
    hash = Math.imul(hash ^ hash >>> 13, 0xc2b2ae35);
    return (hash ^ hash >>> 16) >>> 0;
  }

  /** Returns whether the record at `recordAt` has this key. */
  matches(page: RecordPage, recordAt: number): boolean {
    const { bytes, at, length } = this;
    if (page.keyLength(recordAt) !== length) return false;
    const other = page.bytes;
    const otherAt = page.keyAt(recordAt);
    for (let i = 0; i < length; i++) if (bytes[at + i] !== other[otherAt + i]) return false;
    return true;
  }

  /** Returns the length of the common prefix with `other`, up to `most`. */
  shared(other: KeyView, most = Infinity): number {
    const end = Math.min(this.length, other.length, most);
    const { bytes, at } = this;
    const { bytes: otherBytes, at: otherAt } = other;
    let i = 0;
    while (i < end && bytes[at + i] === otherBytes[otherAt + i]) i++;
    return i;
  }

  /** Compares with `other` in byte order. `shared` must be the length of their common prefix. */
  compare(other: KeyView, shared = this.shared(other)): number {
    if (shared === this.length || shared === other.length) return this.length - other.length;
    return this.bytes[this.at + shared] - other.bytes[other.at + shared];
  }

  /**
   * Compares with a latin1 string in byte order. The result is negative if this key sorts first.
   */
  compareText(text: string): number {
    const { bytes, at, length } = this;
    const end = length < text.length ? length : text.length;
    for (let i = 0; i < end; i++) {
      const difference = bytes[at + i] - text.charCodeAt(i);
      if (difference !== 0) return difference;
    }
    return length - text.length;
  }

  /**
   * Returns the four bytes at `from` as a big-endian number, padded with zeros past the key's end.
   */
  wordAt(from: number): number {
    const { bytes, length } = this;
    const at = this.at + from;
    if (from + 4 <= length) {
      return (bytes[at] << 24 | bytes[at + 1] << 16 | bytes[at + 2] << 8 | bytes[at + 3]) >>> 0;
    }
    let word = 0;
    for (let i = 0; i < 4; i++) word = word << 8 | (from + i < length ? bytes[at + i] : 0);
    return word >>> 0;
  }

  /** Returns the first `length` bytes as a latin1 string. */
  start(length: number): string {
    return latin1FromRange(this.bytes, this.at, this.at + length);
  }
}
