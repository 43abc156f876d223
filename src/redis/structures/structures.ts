// What commands on structures work with: the structures that some keys hold, to be looked at and changed in place.

import {
  isLong,
  plainLength,
  plainValue,
  storedLength,
  type StoredValue,
  wholeValue,
} from "../../store/mod.ts";
import type { Key, RecordView } from "../../store/types.ts";
import { CommandError } from "../commands/command.ts";
import { TOO_LONG_HERE, WRONG_TYPE } from "../errors.ts";
import {
  type CollectionKind,
  decodeStructure,
  type Kind,
  kindOf,
  type StructureKinds,
} from "./structure.ts";
import { Cost, spend, spendBytes } from "../budget.ts";

/** What a key may hold to clients of Redis. */
export type Held = Kind | "string";

/** *Contract:* after a structure is changed in place, `changed` is called for it, or the change is lost. */
export interface Structures {
  /** For keys that the command does not name: call it once with all that are to be looked at, before any is. */
  need(keys: Iterable<Key>): void;
  /** Undefined: there is no such key. */
  heldBy(key: Key): Held | undefined;
  /** The string that a key holds; undefined if it holds none. */
  text(key: Key): string | undefined;
  /** Bytes of a key and of what it holds, as they are kept; undefined: there is no such key. */
  sizeBytes(key: Key): number | undefined;
  /** Undefined: there is no such key. Throws CommandError if it holds something else. */
  find<K extends Kind>(key: Key, kind: K): StructureKinds[K] | undefined;
  /** The same; without a key an empty one, which is kept if `changed` is called for it. */
  open<K extends CollectionKind>(key: Key, kind: K): StructureKinds[K];
  /** The key keeps its time to live. One whose structure is empty is removed, unless it is a stream. */
  changed(key: Key): void;
  /** Replaces whatever the key holds, its time to live included. */
  replace<K extends Kind>(key: Key, kind: K, structure: StructureKinds[K]): void;
}

export function heldIn(record: RecordView | undefined): Held | undefined {
  return record && (kindOf(record.contentType) ?? "string");
}

/** What Redis' own structures would add to a key is not counted. */
export function sizeBytesIn(record: RecordView | undefined): number | undefined {
  return record && record.key.length + record.contentType.length + storedLength(record.value);
}

/** Returns a value's plain bytes, and charges their decompression to the request's budget. */
export function readValue(value: StoredValue): string {
  if (typeof value !== "string") spendBytes(plainLength(value), Cost.scannedByte);
  return plainValue(wholeValue(value));
}

export function textIn(record: RecordView | undefined): string | undefined {
  return record !== undefined && heldIn(record) === "string" ? readValue(record.value) : undefined;
}

/** The structure in a record. Throws CommandError if it holds something else. */
export function structureOf<K extends Kind>(
  record: RecordView | undefined,
  kind: K,
): StructureKinds[K] | undefined {
  if (record === undefined) return undefined;
  if (kindOf(record.contentType) !== kind) throw new CommandError(WRONG_TYPE);
  if (isLong(record.value)) throw new CommandError(TOO_LONG_HERE);
  spend(plainLength(record.value) * Cost.documentByte);
  const structure = decodeStructure(kind, readValue(record.value));
  if (structure !== undefined) return structure;
  throw new CommandError(
    `ERR the value has the type of a ${kind}, but not its form: another door wrote it`,
  );
}
