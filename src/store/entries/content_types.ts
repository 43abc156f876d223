// Interns content types as one-byte IDs for in-memory records. The IDs are local to this process
// and are never replicated. A type that has no ID is stored in full.

import { bytesFromLatin1, latin1FromRange, NO_BYTES } from "../../base/bytes.ts";

/** Maximum number of interned types. An ID takes one byte, and 0 means "not interned". */
const TYPES_MAX = 255;

const names: string[] = [""];
const numbers = new Map<string, number>();
let last = 0;
/** Bytes of the most recently used type. */
let lastBytes: Uint8Array = NO_BYTES;

/** Returns the type's ID, and interns the type if necessary. Returns 0 if it cannot be interned. */
export function internType(type: string): number {
  if (type === names[last]) return last;
  let number = numbers.get(type);
  if (number === undefined) {
    if (names.length > TYPES_MAX || type === "") return 0;
    number = names.push(type) - 1;
    numbers.set(type, number);
  }
  lastBytes = bytesFromLatin1(type);
  return last = number;
}

/** Returns the ID of the type encoded at `at`. The most recently used type allocates no string. */
export function internTypeAt(bytes: Uint8Array, at: number, length: number): number {
  const guess = lastBytes;
  let same = 0;
  if (guess.length === length) {
    while (same < length && bytes[at + same] === guess[same]) same++;
    if (same === length) return last;
  }
  return internType(latin1FromRange(bytes, at, at + length));
}

export function getInternedType(number: number): string {
  return names[number];
}
