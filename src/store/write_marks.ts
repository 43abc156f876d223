// Write marks, which keep the SDK's transactions from writing a key twice under one name (invariant:
// once-per-key).
//
// The idempotency key of such a transaction is its name, a dot and a hash of its first key, so a
// repeat that starts with a newly generated key has no cached result. A result is therefore cached
// with a mark for each written key, and a transaction that would set one of them again is rejected.

import { Feature } from "../base/levels.ts";
import { touchedBy } from "./commands/operations.ts";
import { type Codec, list, U16 } from "./entries/codecs.ts";
import { ANONYMOUS } from "./owners.ts";
import type { Command, CommandResult, Idempotency, Key } from "./types.ts";

/** A 64-bit hash of a name and a key, followed by the name's owner, as a latin1 string. */
export type WriteMark = string;

export const NO_MARKS: readonly WriteMark[] = [];

export const MARKS: Codec<readonly WriteMark[]> = list<WriteMark>("write marks", U16, 0xffff, {
  write: (writer, mark) => void writer.u8(mark.length).latin1(mark),
  read: (reader) => reader.latin1(reader.u8()),
});

/** Returns the marks that a command has set with its `result`, or else all that it may set. */
export function listWriteMarks(
  idempotency: Idempotency,
  command: Command | undefined,
  level: number,
  result?: CommandResult,
): readonly WriteMark[] {
  const marked = listMarkedKeys(idempotency, command, level, result);
  return marked.length === 0 ? NO_MARKS : marked.map(({ mark }) => mark);
}

/** A written key, or the start of a deleted range, and its mark. */
interface MarkedKey {
  readonly key: Key;
  readonly mark: WriteMark;
}

const NO_KEYS: readonly MarkedKey[] = [];

/** Works like `listWriteMarks`, but also returns the key of each mark. */
export function listMarkedKeys(
  idempotency: Idempotency,
  command: Command | undefined,
  level: number,
  result?: CommandResult,
): readonly MarkedKey[] {
  if (idempotency.kind !== "key" || !idempotency.isNamed || level < Feature.writeMarks) {
    return NO_KEYS;
  }
  if (command?.kind !== "txn" || result !== undefined && result.kind !== "txn") return NO_KEYS;
  const operations = result === undefined
    ? [...command.then, ...command.else]
    : command[result.succeeded ? "then" : "else"];
  // A stamped key is new every time.
  const then = operations.filter(({ kind }) => kind !== "get" && kind !== "putStamped");
  const name = idempotency.key.slice(0, idempotency.key.lastIndexOf("."));
  return touchedBy({ kind: "txn", compares: [], then, else: [] }).map(({ start, end = "" }) => ({
    key: start,
    // Unlike concatenation, `join` returns a flat string, which takes half the memory.
    mark: [hashText(`${name}\u0100${start}\u0100${end}`), idempotency.owner ?? ANONYMOUS].join(""),
  }));
}

/**
 * Hashes text to 8 bytes. Marks are stored, so this must not change. It need not resist deliberate
 * collisions, which would affect only the writes of the same owner.
 */
function hashText(text: string): string {
  let [a, b] = [0x6a09e667, 0x3c6ef372];
  for (let i = 0; i < text.length; i++) {
    a = Math.imul(a ^ text.charCodeAt(i), 0xcc9e2d51);
    b = Math.imul(b + (a << 15 | a >>> 17), 0x85ebca6b);
    a ^= b << 13 | b >>> 19;
  }
  return String.fromCharCode(
    ...[0, 8, 16, 24].flatMap((bit) => [a >>> bit & 255, b >>> bit & 255]),
  );
}
