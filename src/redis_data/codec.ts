// Collection types and the JSON codec of their inline form. A small hash, list, set, sorted set or
// stream is stored as one JSON value, so that every frontend can read it. The content type
// identifies the kind.
//
//   hash        {"field":"value",…}
//   list, set   ["member",…]
//   sorted set  [["member",score],…], ascending; an infinite score is 1e999 or -1e999
//   stream      see `stream_json.ts`
//
// Strings are the bytes that clients sent, usually UTF-8. In a string that is not valid UTF-8, each
// byte above 0x7f is escaped as a lone surrogate from \udc80 to \udcff, which valid text never
// contains.

import { REDIS_COLLECTION_TYPE_PREFIX } from "../base/content_type.ts";
import type { ContentType } from "../store/types.ts";
import {
  expectArray,
  expectBytes,
  expectObject,
  measureQuoted,
  parseByteJson,
  type Quote,
  writeByteJson,
} from "../base/binary_safe_json.ts";
import { type CollectionEditBuilder, formatScore } from "../store/mod.ts";
import { LargeHash, LargeList, LargeSet, LargeSortedSet } from "./large_collections.ts";
import { LargeStream } from "./large_stream.ts";
import { type Scored, SortedSet } from "./sorted_set.ts";
import { Stream } from "./stream.ts";
import { decodeStream, encodeStream } from "./stream_json.ts";
import { Cost, spend } from "./budget.ts";

/** In-memory type of each kind of collection, either decoded from JSON or large. */
export interface CollectionKinds {
  readonly hash: Map<string, string> | LargeHash;
  readonly list: string[] | LargeList;
  readonly set: Set<string> | LargeSet;
  readonly zset: SortedSet | LargeSortedSet;
  readonly stream: Stream;
}

/** In-memory types of inline collections. */
export interface InlineKinds {
  readonly hash: Map<string, string>;
  readonly list: string[];
  readonly set: Set<string>;
  readonly zset: SortedSet;
  readonly stream: Stream;
}

/** Kind of collection, as named by Redis's TYPE command. */
export type Kind = keyof CollectionKinds;
export type AnyCollection = CollectionKinds[Kind];
export type InlineCollection = InlineKinds[Kind];
export type LargeCollection = LargeHash | LargeList | LargeSet | LargeSortedSet | LargeStream;
/** Kinds whose key is deleted together with the last member. */
export type CollectionKind = Exclude<Kind, "stream">;
export type Collection = CollectionKinds[CollectionKind];
type ShortCollection = InlineKinds[CollectionKind];

export const CONTENT_TYPES: Readonly<Record<Kind, ContentType>> = {
  hash: "application/x-redis-hash+json",
  list: "application/x-redis-list+json",
  set: "application/x-redis-set+json",
  zset: "application/x-redis-zset+json",
  stream: "application/x-redis-stream+json",
};

const KINDS = new Map(Object.entries(CONTENT_TYPES).map(([kind, type]) => [type, kind as Kind]));

/** Returns the kind of collection that a content type denotes, or undefined for a string. */
export function kindOf(contentType: ContentType): Kind | undefined {
  return contentType.startsWith(REDIS_COLLECTION_TYPE_PREFIX) ? KINDS.get(contentType) : undefined;
}

export function emptyCollection<K extends CollectionKind>(kind: K): InlineKinds[K] {
  const collection: ShortCollection = kind === "hash"
    ? new Map()
    : kind === "list"
    ? []
    : kind === "set"
    ? new Set()
    : new SortedSet();
  return collection as InlineKinds[K];
}

const LONG_KINDS = {
  hash: LargeHash,
  list: LargeList,
  set: LargeSet,
  zset: LargeSortedSet,
  stream: LargeStream,
} as const;

/** Wraps a working copy of items as a large collection of the given kind. */
export function openLargeCollection<K extends Kind>(
  kind: K,
  builder: CollectionEditBuilder,
): CollectionKinds[K] {
  return new LONG_KINDS[kind](builder) as CollectionKinds[K];
}

export function isLargeCollection(collection: AnyCollection): collection is LargeCollection {
  return "builder" in collection;
}

export function sizeOf(collection: Collection): number {
  return Array.isArray(collection) ? collection.length : collection.size;
}

/** Returns whether a collection is empty and its key must be deleted. Empty streams are kept. */
export function isEmptyCollection(collection: AnyCollection): boolean {
  return !(collection instanceof Stream) && sizeOf(collection) === 0;
}

// ---------------------------------------------------------------------------------------------
// writing

function encodeJson(collection: ShortCollection, quote: Quote): string {
  if (collection instanceof Map) {
    const pairs: string[] = [];
    for (const [field, value] of collection) pairs.push(`${quote(field)}:${quote(value)}`);
    return `{${pairs.join()}}`;
  }
  if (collection instanceof SortedSet) {
    const pairs = collection.ranked.map(({ member, score }) =>
      `[${quote(member)},${formatScore(score)}]`
    );
    return `[${pairs.join()}]`;
  }
  // One native call is several times faster than one call per member.
  if (quote === JSON.stringify) return JSON.stringify([...collection]);
  return `[${Array.from(collection, quote).join()}]`;
}

/** Returns the number of members, fields or entries, in constant time. */
export function countMembers(collection: AnyCollection): number {
  return collection instanceof Stream ? collection.entries.length : sizeOf(collection);
}

/** Length of the quotes and the separator of a string in JSON. */
export const JSON_STRING_OVERHEAD_BYTES = 3;

/**
 * Returns a lower bound of the size of a collection's JSON, without building it. The members may
 * share strings, so the JSON can be far larger than the collection.
 */
export function measureJson(collection: InlineCollection, countsEscapes = false): number {
  let count = 0;
  let sizeBytes = 0;
  const add = (text: string) => {
    count++;
    sizeBytes += countsEscapes ? measureQuoted(text) - 2 : text.length;
  };
  if (collection instanceof Stream) {
    for (const { id, values } of collection.entries.slice()) {
      add(id);
      values.forEach(add);
    }
    for (const [, { pending }] of collection.groups) count += 2 * pending.length;
  } else if (collection instanceof SortedSet) {
    for (const member of collection.members()) add(member);
  } else if (collection instanceof Map) {
    for (const [field, value] of collection) {
      add(field);
      add(value);
    }
  } else {
    // A loop of its own for each type is several times faster than one that iterates over both.
    const members = Array.isArray(collection) ? collection : [...collection];
    for (let i = 0; i < members.length; i++) add(members[i]);
  }
  spend(count * Cost.step);
  return sizeBytes + count * JSON_STRING_OVERHEAD_BYTES;
}

/** Encodes a collection as JSON in a latin1 string. */
export function encodeCollection(collection: InlineCollection): string {
  return collection instanceof Stream
    ? encodeStream(collection)
    : writeByteJson((quote) => encodeJson(collection, quote));
}

// ---------------------------------------------------------------------------------------------
// reading

function decodeScored(pair: unknown, bytesOf: (text: string) => string): Scored {
  const [member, score] = expectArray(pair);
  if (typeof score !== "number") throw new TypeError("the score is not a number");
  return { member: expectBytes(member, bytesOf), score };
}

/**
 * Decodes a collection. Returns undefined if the JSON is invalid, which is possible because other
 * frontends can write any bytes.
 */
export function decodeStoredCollection<K extends Kind>(
  kind: K,
  document: string,
): InlineKinds[K] | undefined {
  try {
    return (kind === "stream" ? streamIn(document) : decoded(kind, document)) as InlineKinds[K];
  } catch {
    return undefined;
  }
}

function streamIn(document: string): Stream {
  const { value, bytesOf } = parseByteJson(document);
  return decodeStream(value, bytesOf);
}

function decoded(kind: CollectionKind, document: string): ShortCollection {
  const { value, bytesOf } = parseByteJson(document);
  switch (kind) {
    case "hash":
      return new Map(
        Object.entries(expectObject(value)).map((
          [field, text],
        ) => [bytesOf(field), expectBytes(text, bytesOf)]),
      );
    case "list":
      return expectArray(value).map((member) => expectBytes(member, bytesOf));
    case "set":
      return new Set(expectArray(value).map((member) => expectBytes(member, bytesOf)));
    case "zset": {
      const scores = new Map<string, Scored>();
      for (const pair of expectArray(value)) {
        const scored = decodeScored(pair, bytesOf);
        scores.set(scored.member, scored);
      }
      return new SortedSet(scores.values());
    }
  }
}
