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

import type { ContentType } from "../store/types.ts";
import {
  listOf,
  membersOf,
  parseByteJson,
  type Quote,
  textOf,
  writeByteJson,
} from "../base/binary_safe_json.ts";
import { type LongDraft, scoreText } from "../store/mod.ts";
import { LongHash, LongList, LongSet, LongSortedSet } from "./large_collections.ts";
import { LongStream } from "./large_stream.ts";
import { type Scored, SortedSet } from "./sorted_set.ts";
import { Stream } from "./stream.ts";
import { streamDocument, streamOf } from "./stream_json.ts";
import { Cost } from "./budget.ts";
import { REDIS_DOCUMENT_SIZE_BYTES_MAX } from "../base/limits.ts";

/** In-memory type of each kind of collection, either decoded from JSON or large. */
export interface StructureKinds {
  readonly hash: Map<string, string> | LongHash;
  readonly list: string[] | LongList;
  readonly set: Set<string> | LongSet;
  readonly zset: SortedSet | LongSortedSet;
  readonly stream: Stream;
}

/** In-memory types of inline collections. */
export interface ShortKinds {
  readonly hash: Map<string, string>;
  readonly list: string[];
  readonly set: Set<string>;
  readonly zset: SortedSet;
  readonly stream: Stream;
}

/** Kind of collection, as named by Redis's TYPE command. */
export type Kind = keyof StructureKinds;
export type Structure = StructureKinds[Kind];
export type ShortStructure = ShortKinds[Kind];
export type LongStructure = LongHash | LongList | LongSet | LongSortedSet | LongStream;
/** Kinds whose key is deleted together with the last member. */
export type CollectionKind = Exclude<Kind, "stream">;
export type Collection = StructureKinds[CollectionKind];
type ShortCollection = ShortKinds[CollectionKind];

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
  return contentType.startsWith("application/x-redis-") ? KINDS.get(contentType) : undefined;
}

export function emptyStructure<K extends CollectionKind>(kind: K): ShortKinds[K] {
  const structure: ShortCollection = kind === "hash"
    ? new Map()
    : kind === "list"
    ? []
    : kind === "set"
    ? new Set()
    : new SortedSet();
  return structure as ShortKinds[K];
}

const LONG_KINDS = {
  hash: LongHash,
  list: LongList,
  set: LongSet,
  zset: LongSortedSet,
  stream: LongStream,
} as const;

/** Wraps a working copy of items as a large collection of the given kind. */
export function longStructure<K extends Kind>(kind: K, draft: LongDraft): StructureKinds[K] {
  return new LONG_KINDS[kind](draft) as StructureKinds[K];
}

export function isLongStructure(structure: Structure): structure is LongStructure {
  return "draft" in structure;
}

export function sizeOf(structure: Collection): number {
  return Array.isArray(structure) ? structure.length : structure.size;
}

/** Returns whether a collection is empty and its key must be deleted. Empty streams are kept. */
export function isNothing(structure: Structure): boolean {
  return !(structure instanceof Stream) && sizeOf(structure) === 0;
}

// --------------------------------------------------------------------------------------------- writing

function documentOf(structure: ShortCollection, quote: Quote): string {
  if (structure instanceof Map) {
    return `{${
      Array.from(structure, ([field, value]) => `${quote(field)}:${quote(value)}`).join()
    }}`;
  }
  if (structure instanceof SortedSet) {
    const pairs = structure.ranked.map(({ member, score }) =>
      `[${quote(member)},${scoreText(score)}]`
    );
    return `[${pairs.join()}]`;
  }
  return `[${Array.from(structure, quote).join()}]`;
}

/** Returns the units of work needed to store a collection. Its members may share strings. */
export function storageCost(structure: ShortStructure): number {
  let count = 0;
  let sizeBytes = 0;
  const add = (text: string) => {
    count++;
    sizeBytes += text.length;
  };
  if (structure instanceof Stream) {
    for (const { fields, values } of structure.entries.slice()) {
      fields.forEach(add);
      values.forEach(add);
    }
    for (const { pending } of structure.groups.values()) count += 2 * pending.length;
  } else if (structure instanceof SortedSet) {
    for (const { member } of structure.ranked) add(member);
    count *= 2; // A large sorted set stores each member in two lists.
  } else if (structure instanceof Map) {
    for (const [field, value] of structure) {
      add(field);
      sizeBytes += value.length;
    }
  } else for (const member of structure) add(member);
  const perMember = sizeBytes + count > REDIS_DOCUMENT_SIZE_BYTES_MAX
    ? Cost.storedMember
    : Cost.element;
  return count * perMember + sizeBytes * Cost.documentByte;
}

/** Encodes a collection as JSON in a latin1 string. */
export function encodeStructure(structure: ShortStructure): string {
  return structure instanceof Stream
    ? streamDocument(structure)
    : writeByteJson((quote) => documentOf(structure, quote));
}

// --------------------------------------------------------------------------------------------- reading

function scoredOf(pair: unknown, bytesOf: (text: string) => string): Scored {
  const [member, score] = listOf(pair);
  if (typeof score !== "number") throw new TypeError("the score is not a number");
  return { member: textOf(member, bytesOf), score };
}

/**
 * Decodes a collection. Returns undefined if the JSON is invalid, which is possible because other
 * frontends can write any bytes.
 */
export function decodeStructure<K extends Kind>(
  kind: K,
  document: string,
): ShortKinds[K] | undefined {
  try {
    return (kind === "stream" ? streamIn(document) : decoded(kind, document)) as ShortKinds[K];
  } catch {
    return undefined;
  }
}

function streamIn(document: string): Stream {
  const { value, bytesOf } = parseByteJson(document);
  return streamOf(value, bytesOf);
}

function decoded(kind: CollectionKind, document: string): ShortCollection {
  const { value, bytesOf } = parseByteJson(document);
  switch (kind) {
    case "hash":
      return new Map(
        Object.entries(membersOf(value)).map((
          [field, text],
        ) => [bytesOf(field), textOf(text, bytesOf)]),
      );
    case "list":
      return listOf(value).map((member) => textOf(member, bytesOf));
    case "set":
      return new Set(listOf(value).map((member) => textOf(member, bytesOf)));
    case "zset": {
      const scores = new Map<string, Scored>();
      for (const pair of listOf(value)) {
        const scored = scoredOf(pair, bytesOf);
        scores.set(scored.member, scored);
      }
      return new SortedSet(scores.values());
    }
  }
}
