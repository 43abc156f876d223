// The accessor through which commands read collections and modify them in place, and helpers that
// decode records.

import {
  expectInlineValue,
  isCollectionMarker,
  plainValue,
  storedLength,
  type StoredValue,
} from "../../store/mod.ts";
import type { Key, RecordView, TxnOperation } from "../../store/types.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { NO_LOCAL_REPLICA, WRONG_TYPE } from "../errors.ts";
import {
  type CollectionKind,
  type CollectionKinds,
  countMembers,
  decodeStoredCollection,
  type Kind,
  kindOf,
} from "../../redis_data/codec.ts";
import { Cost, runIndivisible, spend, spendBytes } from "../../redis_data/budget.ts";
import type { PatchedString } from "../../redis_data/patched_string.ts";
import type { HeadroomMeter } from "../headroom.ts";
import type { EventName } from "../../redis_data/events.ts";

/** Type of a key's value as Redis clients see it. */
export type ValueType = Kind | "string";

/**
 * Access to the collections of one command. After modifying a collection, call `changed`, or the
 * change is lost.
 */
export interface CollectionAccessor {
  /**
   * Declares keys that are not among the command's arguments. Call it once with all of them, before
   * reading any.
   */
  need(keys: Iterable<Key>): void;
  /** Returns the type of a key's value, or undefined if the key is absent. */
  heldBy(key: Key): ValueType | undefined;
  /** Returns a key's string value, or undefined if it is absent or a collection. */
  text(key: Key): string | undefined;
  /** Returns the command's time minus Unix time, by the offset of the key's partition. */
  wallOffsetMs(key: Key): number;
  /** Returns the stored size of a key and its value, or undefined if the key is absent. */
  sizeBytes(key: Key): number | undefined;
  /**
   * Returns a key's collection, or undefined if the key is absent. Throws `CommandError` for
   * another type.
   */
  find<K extends Kind>(key: Key, kind: K): CollectionKinds[K] | undefined;
  /**
   * Works like `find`, but returns an empty collection for an absent key. It is stored only if
   * `changed` is called.
   */
  open<K extends CollectionKind>(key: Key, kind: K): CollectionKinds[K];
  /**
   * Returns a key's string for access by byte, empty if the key is absent. Throws `CommandError`
   * for a collection.
   */
  openString(key: Key): PatchedString;
  /**
   * Marks a collection or string as modified. The TTL is kept. An empty collection is deleted,
   * unless it is a stream. `ackedCount` is the number of its entries that were acknowledged.
   */
  changed(key: Key, ackedCount?: number): void;
  /**
   * Announces a keyspace event of a key that has just been changed or replaced. `new` and `del` are
   * added if the key has been created or emptied.
   */
  announce(key: Key, name: EventName): void;
  /** Gives an existing key a new revision, although its value is unchanged. */
  touch(key: Key): void;
  /** Replaces the key's value. Its TTL is cleared, unless `expiry` keeps it. */
  replace<K extends Kind>(key: Key, kind: K, collection: CollectionKinds[K], expiry?: "keep"): void;
  /** Executes store operations. */
  operate(operations: readonly TxnOperation[]): unknown;
}

export function valueTypeOf(record: RecordView | undefined): ValueType | undefined {
  return record && (kindOf(record.contentType) ?? "string");
}

/**
 * Returns the size of a record's key, content type and stored value, without any index overhead.
 */
export function sizeBytesIn(record: RecordView | undefined): number | undefined {
  return record && record.key.length + record.contentType.length + storedLength(record.value);
}

/** The value that was decompressed last, which the next command often reads again. */
let lastRead = { zstd: "", plain: "" };

/** Returns a value's plain bytes, and charges their decompression to the request's budget. */
export function readValue(stored: StoredValue): string {
  const value = expectInlineValue(stored);
  if (typeof value === "string") return value;
  if (value.zstd === lastRead.zstd) spend(Cost.key + value.zstd.length * Cost.copiedByte);
  else {
    spendBytes(value.plainLength, Cost.scannedByte);
    lastRead = { zstd: value.zstd, plain: plainValue(value) };
  }
  return lastRead.plain;
}

export function textIn(record: RecordView | undefined): string | undefined {
  return record !== undefined && valueTypeOf(record) === "string"
    ? readValue(record.value)
    : undefined;
}

/** Work of decoding one member, apart from its bytes. */
const DECODED_MEMBER_UNITS: Readonly<Record<Kind, number>> = {
  list: Cost.element,
  set: Cost.readMember,
  hash: Cost.hashedMember,
  zset: Cost.insertedMember,
  stream: Cost.search,
};

/**
 * Decodes a record's inline collection. Throws `CommandError` if it is of another type, large or
 * malformed.
 */
export function decodeRecord<K extends Kind>(
  record: RecordView | undefined,
  kind: K,
  headroom?: HeadroomMeter,
): CollectionKinds[K] | undefined {
  if (record === undefined) return undefined;
  if (kindOf(record.contentType) !== kind) throw new CommandError(WRONG_TYPE);
  if (isCollectionMarker(record.value)) throw new CommandError(NO_LOCAL_REPLICA);
  const document = readValue(record.value);
  headroom?.requireParsed(document);
  const collection = runIndivisible(
    () => decodeStoredCollection(kind, document),
    (decoded) =>
      document.length * Cost.documentByte +
      (decoded === undefined ? 0 : countMembers(decoded) * DECODED_MEMBER_UNITS[kind]),
  );
  if (collection !== undefined) return collection;
  throw new CommandError(
    `ERR Cannot decode the ${kind}: it was written through another API and is not in the form of a ${kind}`,
  );
}
