// Read set of an optimistic transaction: the revisions of the keys that it has read, and the ranges
// that it has listed. Its comparisons hold exactly while all of those reads are current.

import { containsKey, type KeyRange, mergeRanges } from "../../base/key_ranges.ts";
import { base64UrlOfLatin1 } from "../encoding/base64.ts";
import { encodeKeyFields } from "../encoding/key.ts";
import type { Compare } from "../txn.ts";
import type { Entry } from "../types.ts";

/**
 * State of a key. An absent key has revision 0 and the value undefined. A JSON value is kept as
 * text, so that its numbers stay exact. `ttlMs` is reliable only with `knowsTtl`.
 */
export interface KeyRead extends Partial<Omit<Entry, "key">> {
  readonly revision: Entry["revision"];
  readonly knowsTtl?: true;
}

export const ABSENT: KeyRead = { revision: 0, value: undefined, knowsTtl: true };

export class ReadSet {
  readonly #keys = new Map<string, KeyRead>();
  #ranges: readonly KeyRange[] = [];
  #listCount = 0;

  /** A number that grows whenever the comparisons change. */
  get changeCount(): number {
    return this.#keys.size + this.#listCount;
  }

  get keyCount(): number {
    return this.#keys.size;
  }

  get rangeCount(): number {
    return this.#ranges.length;
  }

  /** Returns the known state of a key. A key that a listed range lacks is known to be absent. */
  get(key: string): KeyRead | undefined {
    return this.#keys.get(key) ??
      (this.#ranges.some((range) => containsKey(range, key)) ? ABSENT : undefined);
  }

  /**
   * Records a read. Returns false if it contradicts an earlier read, which includes a key that has
   * appeared in a listed range (invariant: listed-ranges-stay-fixed).
   */
  add(key: string, read: KeyRead): boolean {
    const known = this.get(key);
    if (known === undefined) this.#keys.set(key, read);
    return known === undefined || known.revision === read.revision;
  }

  /** Records that the keys added so far are all the keys of `range`. */
  addRange(range: KeyRange): void {
    this.#ranges = mergeRanges([...this.#ranges, range]);
    this.#listCount++;
  }

  /** Returns whether a scan of `range` has missed a key that an earlier read has found. */
  isMissedBy(range: KeyRange, found: ReadonlyMap<string, KeyRead>): boolean {
    for (const [key, { revision }] of this.#keys) {
      if (revision > 0 && containsKey(range, key) && !found.has(key)) return true;
    }
    return false;
  }

  compares(): Compare[] {
    const compares: Compare[] = [];
    for (const [key, { revision }] of this.#keys) {
      compares.push({ ...encodeKeyFields(key), revision });
    }
    for (const { start, end } of this.#ranges) {
      const [start64, end64] = [base64UrlOfLatin1(start), base64UrlOfLatin1(end)];
      compares.push({ start64, end64, others: false });
    }
    return compares;
  }
}
