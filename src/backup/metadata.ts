// Schemas and validating decoders for the JSON metadata blocks of partition dumps and backup files.
//
// Property names are part of the file format. Every decoder throws `CodecError` on invalid input,
// including an unknown format version.

import { utf8Bytes, utf8TextOrUndefined } from "../base/bytes.ts";
import { CodecError } from "../base/codec.ts";
import type { WatchPosition } from "../store/watch_history.ts";
import type { Content, ContentPart } from "./content_hash.ts";

/** Format version, which covers the framing, the binary payloads and the JSON blocks. */
export const BACKUP_FORMAT_VERSION = 1;

/** The first block of a file. */
export interface FileHeader {
  readonly formatVersion: number;
  readonly clusterId: string;
  /** Pontoon version of the node that returned the cluster map. */
  readonly version: string;
  /** Start time of the backup in Unix milliseconds, by the backup client's clock. */
  readonly createdMs: number;
  /** The data partitions and their half-open hash slot ranges. */
  readonly partitions: readonly {
    readonly partition: number;
    readonly slots: readonly (readonly [number, number])[];
  }[];
}

/** The first block of a partition dump. */
export interface CopyBegin {
  readonly formatVersion: number;
  readonly partition: number;
  /** ID of the dump on its node, which a client uses to resume it. */
  readonly copy: string;
  readonly nodeId: string;
  /** Applied index. The dump holds exactly the state produced by the log up to this index. */
  readonly applied: number;
  /** Partition time at `applied`. Expiry times are relative to it. */
  readonly timeMs: number;
  /** Number of records in the state, including expired records that have not been reaped. */
  readonly records: number;
  /** Start time of the dump by the backup client's clock. The node sends 0. */
  readonly wallMs: number;
  /** Base URL of the node's HTTP API. The node sends an empty string. */
  readonly url: string;
}

/** The last block of a partition dump. The node computes it over the same frozen state. */
export interface CopyEnd {
  /** Content hash of the live records. */
  readonly content: Content;
  /** State hash that `GET /cluster/hash` returns for a replica at the dump's index. */
  readonly stateHash: string;
}

/** The reason why a partition's changes stop before the end of the backup. */
export interface ChangesGone {
  readonly reason: string;
}

/** A key whose value the node could neither read nor get from a peer. */
export interface DamagedKey {
  /** The key, one character per byte. */
  readonly key: string;
  /** Whether a peer that may have the value did not respond. */
  readonly isTransient: boolean;
}

/**
 * A consistent cut: one applied index per partition, with no transaction partly applied. All
 * changes up to the cut precede this block in the file.
 */
export interface CutRecord {
  /** Time at which the cut was found, by the backup client's clock. */
  readonly wallMs: number;
  readonly partitions: readonly {
    readonly partition: number;
    readonly applied: number;
    /** Partition time at `applied`. */
    readonly timeMs: number;
  }[];
}

/** The trailer's summary of one partition. */
export interface PartitionSummary {
  readonly partition: number;
  readonly run: number;
  readonly applied: number;
  readonly timeMs: number;
  readonly stateHash: string;
  readonly content: Content;
  /** Position up to which changes were recorded. */
  readonly changesTo: WatchPosition;
  readonly changesTimeMs: number;
}

/** The last block of a complete file. */
export interface FileTrailer {
  readonly finishedMs: number;
  readonly partitions: readonly PartitionSummary[];
  /** Combined content hash of all dumps, each at its own index. */
  readonly content: Content;
  /** SHA-256 of every byte before this block, as 64 hex digits. */
  readonly sha256: string;
}

export function encodeMetadata(document: unknown): Uint8Array<ArrayBuffer> {
  return utf8Bytes(JSON.stringify(document));
}

type Fields = Record<string, unknown>;

function fail(what: string): never {
  throw new CodecError(`Cannot decode backup metadata: ${what}`);
}

function requireObject(value: unknown, what: string): Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value)
    ? value as Fields
    : fail(`${what} is not an object`);
}

function parse(payload: Uint8Array): Fields {
  try {
    return requireObject(JSON.parse(utf8TextOrUndefined(payload) ?? "null"), "it");
  } catch (cause) {
    if (cause instanceof CodecError) throw cause;
    fail("it is not JSON");
  }
}

function integer(fields: Fields, name: string): number {
  const value = fields[name];
  return Number.isSafeInteger(value) && (value as number) >= 0
    ? value as number
    : fail(`${name} is not a non-negative integer`);
}

function text(fields: Fields, name: string, pattern = /^/): string {
  const value = fields[name];
  return typeof value === "string" && pattern.test(value) ? value : fail(`${name} is invalid`);
}

function list(fields: Fields, name: string): unknown[] {
  const value = fields[name];
  return Array.isArray(value) ? value : fail(`${name} is not an array`);
}

function checkVersion(fields: Fields): number {
  const version = integer(fields, "formatVersion");
  if (version === BACKUP_FORMAT_VERSION) return version;
  return fail(`unsupported format version ${version} (expected ${BACKUP_FORMAT_VERSION})`);
}

function contentPart(value: unknown, name: string): ContentPart {
  const fields = requireObject(value, name);
  return { count: integer(fields, "count"), hash: text(fields, "hash", /^[\da-f]{32}$/) };
}

function decodeContent(fields: Fields): Content {
  const content = requireObject(fields.content, "content");
  return {
    lasting: contentPart(content.lasting, "lasting"),
    expiring: contentPart(content.expiring, "expiring"),
  };
}

export function decodeHeader(payload: Uint8Array): FileHeader {
  const fields = parse(payload);
  return {
    formatVersion: checkVersion(fields),
    clusterId: text(fields, "clusterId"),
    version: text(fields, "version"),
    createdMs: integer(fields, "createdMs"),
    partitions: list(fields, "partitions").map((item) => {
      const fields = requireObject(item, "a partition");
      const slots = list(fields, "slots").map((pair): [number, number] => {
        const ends = Array.isArray(pair) ? pair : fail("a slot range is not a pair");
        return [integer({ start: ends[0] }, "start"), integer({ end: ends[1] }, "end")];
      });
      return { partition: integer(fields, "partition"), slots };
    }),
  };
}

export function decodeBegin(payload: Uint8Array): CopyBegin {
  const fields = parse(payload);
  return {
    formatVersion: checkVersion(fields),
    partition: integer(fields, "partition"),
    copy: text(fields, "copy", /^[\w-]{1,64}$/),
    nodeId: text(fields, "nodeId"),
    applied: integer(fields, "applied"),
    timeMs: integer(fields, "timeMs"),
    records: integer(fields, "records"),
    wallMs: integer(fields, "wallMs"),
    url: text(fields, "url"),
  };
}

export function decodeEnd(payload: Uint8Array): CopyEnd {
  const fields = parse(payload);
  return { content: decodeContent(fields), stateHash: text(fields, "stateHash", /^[\da-f]{16}$/) };
}

export function decodeChangesGone(payload: Uint8Array): ChangesGone {
  return { reason: text(parse(payload), "reason") };
}

export function decodeDamagedKey(payload: Uint8Array): DamagedKey {
  const fields = parse(payload);
  return {
    key: text(fields, "key", /^[^\u0100-\uffff]+$/),
    isTransient: fields.isTransient === true,
  };
}

/** Decodes a consistent cut. A node's response has no `wallMs`, which then defaults to 0. */
export function decodeCut(payload: Uint8Array): CutRecord {
  const fields = parse(payload);
  return {
    wallMs: fields.wallMs === undefined ? 0 : integer(fields, "wallMs"),
    partitions: list(fields, "partitions").map((item) => {
      const fields = requireObject(item, "a partition");
      return {
        partition: integer(fields, "partition"),
        applied: integer(fields, "applied"),
        timeMs: integer(fields, "timeMs"),
      };
    }),
  };
}

export function decodeTrailer(payload: Uint8Array): FileTrailer {
  const fields = parse(payload);
  return {
    finishedMs: integer(fields, "finishedMs"),
    content: decodeContent(fields),
    sha256: text(fields, "sha256", /^[\da-f]{64}$/),
    partitions: list(fields, "partitions").map((item) => {
      const fields = requireObject(item, "a partition");
      const position = requireObject(fields.changesTo, "changesTo");
      return {
        partition: integer(fields, "partition"),
        run: integer(fields, "run"),
        applied: integer(fields, "applied"),
        timeMs: integer(fields, "timeMs"),
        stateHash: text(fields, "stateHash"),
        content: decodeContent(fields),
        changesTo: {
          revision: integer(position, "revision"),
          subIndex: integer(position, "subIndex"),
        },
        changesTimeMs: integer(fields, "changesTimeMs"),
      };
    }),
  };
}
