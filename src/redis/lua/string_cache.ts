// Direct-mapped cache of the short strings that are copied out of Lua's memory.
//
// Lua interns its strings, so a command name, key or field that scripts use repeatedly stays at one
// address. Returning the same JavaScript string for it saves the copy, and also the hashing in
// every map that it is looked up in. Addresses are reused after garbage collection, so a hit is
// verified byte by byte.

import { codeAt, latin1FromRange } from "../../base/bytes.ts";

/** Number of slots, a power of two. */
const SLOT_COUNT = 4096;
/** Length above which a comparison in JavaScript takes longer than a native copy. */
const LENGTH_MAX = 48;
/** The low address bits that are the same for all strings, because `malloc` aligns them. */
const ALIGNMENT_BITS = 3;

export class StringCache {
  readonly #slots = new Array<string>(SLOT_COUNT).fill("");

  /** Returns the `length` bytes at address `start` as a latin1 string. */
  read(memory: Uint8Array, start: number, length: number): string {
    if (length > LENGTH_MAX) return latin1FromRange(memory, start, start + length);
    const slot = start >>> ALIGNMENT_BITS & SLOT_COUNT - 1;
    const cached = this.#slots[slot];
    if (cached.length === length) {
      let i = 0;
      while (i < length && codeAt(cached, i) === memory[start + i]) i++;
      if (i === length) return cached;
    }
    return this.#slots[slot] = latin1FromRange(memory, start, start + length);
  }
}
