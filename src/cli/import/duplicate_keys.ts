// Finds two records with the same key. It sorts hashes of the keys, and compares only the keys whose
// hashes collide, because a set of all keys would take ten times the memory.

import { crc32 } from "node:zlib";
import { latin1OfKey } from "../../client/encoding/key.ts";
import { keyText } from "../format.ts";
import type { ImportRecord } from "./records.ts";

export class DuplicateFinder {
  readonly #hashes: number[] = [];

  add({ key }: ImportRecord): void {
    this.#hashes.push(crc32(key) | 0);
  }

  /** Throws `TypeError` for the first repeated key. `readAgain` yields the added records. */
  check(readAgain: () => Iterable<ImportRecord>): void {
    const sorted = Int32Array.from(this.#hashes).sort();
    const suspects = new Set(sorted.filter((hash, i) => hash === sorted[i + 1]));
    if (suspects.size === 0) return;
    const places = new Map<string, string>();
    for (const { key, where } of readAgain()) {
      if (!suspects.has(crc32(key) | 0)) continue;
      const first = places.getOrInsert(latin1OfKey(key), where);
      if (first === where) continue;
      throw new TypeError(
        `${first} and ${where.toLowerCase()} have the same key, ${keyText(key)}: remove a row, ` +
          "or add a column to --key",
      );
    }
  }
}
