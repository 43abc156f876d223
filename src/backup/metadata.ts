// Schemas and validating decoders for the JSON metadata blocks of partition dumps and backup files.
//
// Property names are part of the file format. Every decoder throws `CodecError` on invalid input,
// including an unknown format version.

import { utf8Bytes, utf8TextOrUndefined } from "../base/bytes.ts";
import { CACHE_POLICIES, type CacheRule } from "../base/cache_rules.ts";
import { CodecError } from "../base/codec.ts";
import type { WatchPosition } from "../store/watch_position.ts";
import type { Content, ContentPart } from "./content_hash.ts";

/** Format version, which covers the framing, the binary payloads and the JSON blocks. */
export const BACKUP_FORMAT_VERSION = 1;

export function encodeMetadata(document: unknown): Uint8Array<ArrayBuffer> {
  return utf8Bytes(JSON.stringify(document));
}

/** Validates a JSON value. `name` describes the value in an error. */
type Decoder<T> = (value: unknown, name: string) => T;
/** The decoder of each property. A decoded object has its properties in this order. */
type Schema<T> = { readonly [Name in keyof T]: Decoder<T[Name]> };

function fail(what: string): never {
  throw new CodecError(`Cannot decode backup metadata: ${what}`);
}

const integer: Decoder<number> = (value, name) =>
  Number.isSafeInteger(value) && (value as number) >= 0
    ? value as number
    : fail(`${name} is not a non-negative integer`);

const optionalOffset: Decoder<number | undefined> = (value, name) =>
  value === undefined || Number.isSafeInteger(value)
    ? value as number | undefined
    : fail(`${name} is not an integer`);

function text(pattern = /^/): Decoder<string> {
  return (value, name) =>
    typeof value === "string" && pattern.test(value) ? value : fail(`${name} is invalid`);
}

function list<T>(item: Decoder<T>): Decoder<readonly T[]> {
  return (value, name) =>
    Array.isArray(value)
      ? value.map((one) => item(one, `an item of ${name}`))
      : fail(`${name} is not an array`);
}

function object<T>(schema: Schema<T>): Decoder<Readonly<T>> {
  const decoders = Object.entries<Decoder<unknown>>(schema);
  return (value, name) => {
    if (typeof value !== "object" || !value || Array.isArray(value)) {
      fail(`${name} is not an object`);
    }
    const entries = decoders.map((
      [name, decode],
    ) => [name, decode(Reflect.get(value, name), name)]);
    return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
  };
}

/** Returns the decoder of a block's payload. */
function block<T>(schema: Schema<T>): (payload: Uint8Array) => Readonly<T> {
  const decode = object(schema);
  return (payload) => {
    try {
      return decode(JSON.parse(utf8TextOrUndefined(payload) ?? "null"), "it");
    } catch (cause) {
      if (cause instanceof CodecError) throw cause;
      fail("it is not JSON");
    }
  };
}

const formatVersion: Decoder<number> = (value, name) =>
  integer(value, name) === BACKUP_FORMAT_VERSION
    ? BACKUP_FORMAT_VERSION
    : fail(`unsupported format version ${value} (expected ${BACKUP_FORMAT_VERSION})`);

const slotRange: Decoder<readonly [number, number]> = (value) =>
  Array.isArray(value)
    ? [integer(value[0], "start"), integer(value[1], "end")]
    : fail("a slot range is not a pair");

const contentPart = object<ContentPart>({ count: integer, hash: text(/^[\da-f]{32}$/) });
const content = object<Content>({ lasting: contentPart, expiring: contentPart });

const cacheRule: Decoder<CacheRule> = (value, name) => {
  const { prefix, policy: word } = object({ prefix: text(), policy: text() })(value, name);
  const policy = CACHE_POLICIES.find((known) => known === word) ?? fail(`${word} is not a policy`);
  return { prefix, policy, ...Reflect.get(value as object, "redisOnly") && { redisOnly: true } };
};

/** The cluster's cache rules, with their prefixes as text. Versions before 0.5 record none. */
interface RecordedRules {
  readonly caches?: readonly CacheRule[];
}

/** Returns the decoder of a block that may also have cache rules. */
function blockWithRules<T>(
  schema: Schema<T>,
): (payload: Uint8Array) => Readonly<T> & RecordedRules {
  return block<T & RecordedRules>({
    ...schema,
    caches: (value, name) => value === undefined ? undefined : list(cacheRule)(value, name),
  } as Schema<T & RecordedRules>);
}

/** The first block of a file. */
export type FileHeader = ReturnType<typeof decodeHeader>;
export const decodeHeader = blockWithRules({
  formatVersion,
  clusterId: text(),
  /** Pontoon version of the node that returned the cluster map. */
  version: text(),
  /** Start time of the backup in Unix milliseconds, by the backup client's clock. */
  createdMs: integer,
  /** The data partitions and their half-open hash slot ranges. */
  partitions: list(object({ partition: integer, slots: list(slotRange) })),
});

/** The first block of a partition dump. */
export type CopyBegin = ReturnType<typeof decodeBegin>;
export const decodeBegin = block({
  formatVersion,
  partition: integer,
  /** ID of the dump on its node, which a client uses to resume it. */
  copy: text(/^[\w-]{1,64}$/),
  nodeId: text(),
  /** Applied index. The dump holds exactly the state produced by the log up to this index. */
  applied: integer,
  /** Partition time at `applied`. Expiry times are relative to it. */
  timeMs: integer,
  /** Queue time minus wall-clock time at `applied`, unless that is 0. */
  queueAheadMs: optionalOffset,
  /** Partition time minus wall-clock time at `applied`, unless that equals `queueAheadMs`. */
  wallOffsetMs: optionalOffset,
  /** Number of records in the state, including expired records that have not been reaped. */
  records: integer,
  /** Start time of the dump by the backup client's clock. The node sends 0. */
  wallMs: integer,
  /** Base URL of the node's HTTP API. The node sends an empty string. */
  url: text(),
});

/** Returns partition time minus wall-clock time, as of a dump. */
export function findWallOffsetMs({ wallOffsetMs, queueAheadMs }: CopyBegin): number {
  return wallOffsetMs ?? queueAheadMs ?? 0;
}

/** The last block of a partition dump. The node computes it over the same frozen state. */
export type CopyEnd = ReturnType<typeof decodeEnd>;
export const decodeEnd = block({
  /** Content hash of the live records. */
  content,
  /** Zeros, or the replica's state hash in a dump of 0.10.0 or earlier. Nothing reads it. */
  stateHash: text(/^[\da-f]{16}$/),
});

/** Decodes the reason why a partition's changes stop before the end of the backup. */
export const decodeChangesGone = block({ reason: text() });

/** A key whose value the node could neither read nor get from a peer. */
export type DamagedKey = ReturnType<typeof decodeDamagedKey>;
export const decodeDamagedKey = block({
  /** The key, one character per byte. */
  key: text(/^[^\u0100-\uffff]+$/),
  /** Whether a peer that may have the value did not respond. */
  isTransient: (value: unknown) => value === true,
});

/**
 * A consistent cut: one applied index per partition, with no transaction partly applied. All
 * changes up to the cut precede this block in the file.
 */
export type CutRecord = ReturnType<typeof decodeCut>;
export const decodeCut = blockWithRules({
  /** Time at which the cut was found, by the backup client's clock. A node's response has none. */
  wallMs: (value: unknown = 0, name: string) => integer(value, name),
  /** Each partition's applied index, and its partition time at that index. */
  partitions: list(object({ partition: integer, applied: integer, timeMs: integer })),
});

/** The trailer's summary of one partition. */
export type PartitionSummary = ReturnType<typeof partitionSummary>;
const partitionSummary = object({
  partition: integer,
  run: integer,
  applied: integer,
  timeMs: integer,
  stateHash: text(),
  content,
  /** Position up to which changes were recorded. */
  changesTo: object<WatchPosition>({ revision: integer, subIndex: integer }),
  changesTimeMs: integer,
});

/** The last block of a complete file. */
export type FileTrailer = ReturnType<typeof decodeTrailer>;
export const decodeTrailer = block({
  finishedMs: integer,
  /** Combined content hash of all dumps, each at its own index. */
  content,
  /** SHA-256 of every byte before this block, as 64 hex digits. */
  sha256: text(/^[\da-f]{64}$/),
  partitions: list(partitionSummary),
});
