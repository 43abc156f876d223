// Binary encoding of the most frequent peer responses: to a write, a batch of writes and a read of
// one key. Failures and rare
// results keep the JSON encoding of `peer_codec.ts`, which never starts with one of these tags.
//
//   write:  u8 0x81 | outcome
//   batch:  u8 0x82 | count u32 | outcomes
//   read:   u8 0x83 | partition u32 | applied index f64 | time f64 | u8 (0 absent, 1 record follows)
//   outcome: partition u32 | applied index f64 | time f64 | replayed u8
//            | u8 position in `RESULTS`, then the result's fields in table order
//   record:  key: u16 length, bytes | content type: u8 length, bytes | revision f64
//            | create revision f64 | expiry f64 (0 for none) | value (store/value.ts)

import { BytesReader, BytesWriter, Slab } from "../../base/codec.ts";
import { RESULT as OPERATION_RESULT } from "../../store/commands/result_codec.ts";
import {
  BOOLEAN,
  type Codec,
  constant,
  fields,
  INTEGER,
  list,
  tagged,
  U32,
} from "../../store/entries/codecs.ts";
import { type CommandResult, readStoredValue, writeStoredValue } from "../../store/mod.ts";
import type { BatchResponse, Failure, ReadResponse, WriteResponse } from "../api/api_types.ts";

/** First byte of a binary response. */
export const enum ResponseTag {
  Write = 0x81,
  Batch = 0x82,
  Read = 0x83,
  /** Responses of `value_codec.ts`. */
  Value = 0x84,
  NoValue = 0x85,
  /** Response of `txn_forwarding_codec.ts`. */
  Transaction = 0x86,
}

/** Returns a codec for a value that may be absent: a u8 flag, and then the value if it is 1. */
function optional<T>(codec: Codec<T>): Codec<T | undefined> {
  return {
    write(writer, value) {
      BOOLEAN.write(writer, value !== undefined);
      if (value !== undefined) codec.write(writer, value);
    },
    read: (reader) => reader.boolean() ? codec.read(reader) : undefined,
  };
}

type ResultCodecs = {
  readonly [Kind in CommandResult["kind"]]?: Codec<Extract<CommandResult, { kind: Kind }>>;
};

/** The results that have a binary form, in the order of their codes. A change needs a new level. */
const RESULTS: ResultCodecs = {
  put: fields({ kind: constant("put"), created: BOOLEAN, revision: INTEGER }),
  deleted: fields({ kind: constant("deleted"), revision: INTEGER }),
  touched: fields({ kind: constant("touched"), revision: INTEGER }),
  "not-found": fields({ kind: constant("not-found") }),
  "condition-failed": fields({ kind: constant("condition-failed"), revision: INTEGER }),
  txn: fields({
    kind: constant("txn"),
    succeeded: BOOLEAN,
    revision: INTEGER,
    results: list("results", U32, 0xffff_ffff, OPERATION_RESULT),
  }),
  prepared: fields({
    kind: constant("prepared"),
    usage: optional(
      fields({
        workSizeBytes: INTEGER,
        answerSizeBytes: INTEGER,
        documentsSizeBytes: optional(INTEGER),
      }),
    ),
  }),
  settled: fields({ kind: constant("settled") }),
};
const RESULT = tagged<CommandResult>(RESULTS);

const writer = new BytesWriter();
/** Allocator for encoded responses, which are copied to a send queue and then dropped. */
const slab = new Slab();

function begin(tag: ResponseTag): void {
  writer.clear();
  writer.u8(tag);
}

/** Appends the outcome of a write. Returns false if it has no binary form. */
function writeOutcome(response: WriteResponse | Failure): boolean {
  if (!response.ok || response.timeMs === undefined) return false;
  const { result, appliedIndex, replayed } = response.applied;
  if (RESULTS[result.kind] === undefined) return false;
  writer.u32(response.partition).f64(appliedIndex).f64(response.timeMs).u8(replayed ? 1 : 0);
  RESULT.write(writer, result);
  return true;
}

function readOutcome(reader: BytesReader): WriteResponse {
  const partition = reader.u32();
  const appliedIndex = reader.integer();
  const timeMs = reader.f64();
  const replayed = reader.boolean();
  const result = RESULT.read(reader);
  return { ok: true, partition, applied: { result, appliedIndex, replayed }, timeMs };
}

/** Encodes the response to a write, or returns undefined if it has no binary form. */
export function encodeBinaryWrite(response: WriteResponse | Failure): Uint8Array | undefined {
  begin(ResponseTag.Write);
  return writeOutcome(response) ? writer.takeInto(slab) : undefined;
}

/** Encodes the response to a batch, or returns undefined if any outcome has no binary form. */
export function encodeBinaryBatch(response: BatchResponse | Failure): Uint8Array | undefined {
  if (!response.ok) return undefined;
  begin(ResponseTag.Batch);
  writer.u32(response.count);
  for (let i = 0; i < response.count; i++) if (!writeOutcome(response.at(i))) return undefined;
  return writer.takeInto(slab);
}

/** Encodes the response to a linearizable read, or returns undefined for a failure. */
export function encodeBinaryRead(response: ReadResponse | Failure): Uint8Array | undefined {
  if (!response.ok) return undefined;
  const { partition, appliedIndex, timeMs, record } = response;
  begin(ResponseTag.Read);
  writer.u32(partition).f64(appliedIndex).f64(timeMs).u8(record === undefined ? 0 : 1);
  if (record !== undefined) {
    const { key, contentType } = record;
    writer.u16(key.length).latin1(key).u8(contentType.length).latin1(contentType);
    writer.f64(record.revision).f64(record.createRevision).f64(record.expiresAtMs ?? 0);
    writeStoredValue(writer, record.value);
  }
  return writer.takeInto(slab);
}

/** Returns a reader of the bytes after the tag. */
function open(bytes: Uint8Array): BytesReader {
  const reader = new BytesReader(bytes);
  reader.skip(1);
  return reader;
}

/** Decodes a response that starts with `ResponseTag.Write`. Throws `CodecError`. */
export function decodeBinaryWrite(bytes: Uint8Array): WriteResponse {
  const reader = open(bytes);
  const response = readOutcome(reader);
  reader.end();
  return response;
}

/** Decodes a response that starts with `ResponseTag.Batch`. Throws `CodecError`. */
export function decodeBinaryBatch(bytes: Uint8Array): BatchResponse {
  const reader = open(bytes);
  const count = reader.u32();
  const responses: WriteResponse[] = [];
  while (responses.length < count) responses.push(readOutcome(reader));
  reader.end();
  return { ok: true, count, at: (position) => responses[position] };
}

/**
 * Decodes a response that starts with `ResponseTag.Read`. `wantedKey` is the key that was
 * requested, which saves allocating it again. Throws `CodecError`.
 */
export function decodeBinaryRead(bytes: Uint8Array, wantedKey: string): ReadResponse {
  const reader = open(bytes);
  const partition = reader.u32();
  const appliedIndex = reader.integer();
  const timeMs = reader.f64();
  let record: ReadResponse["record"];
  if (reader.boolean()) {
    const key = reader.latin1Guessed(reader.u16(), wantedKey);
    const contentType = reader.latin1(reader.u8());
    const revision = reader.integer();
    const createRevision = reader.integer();
    const expiresAtMs = reader.integer() || undefined;
    const value = readStoredValue(reader);
    record = { key, value, contentType, revision, createRevision, expiresAtMs };
  }
  reader.end();
  return { ok: true, partition, appliedIndex, timeMs, record };
}
