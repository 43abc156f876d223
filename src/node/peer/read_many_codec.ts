// Wire format of multi-key reads and read validation between nodes. A response is split into
// pieces, each ending with the record that reaches `READ_MANY_PIECE_BYTES`. Numbers are big-endian.
//
//   request:   kind u8 = 11 | partition u32 | keys: u16 count, keys | ranges: u8 count, then per range
//              flags u8 (1 reverse, 2 has an end) | limit u32 | start key | end key
//              | after the ranges, optionally the size limit in bytes u32, and then
//                optionally flags u8 (1 must not wait for locks, 2 ignores values, 4 reads a
//                pinned view, 8 takes excerpts, 16 uses the time), with flag 4 the name of its
//                snapshot as a key, and with flag 8 the excerpt query
//   excerpts:  items at the ends u16 | size limit u32 | u16 count, then per collection: key | u16
//              count, then per run of wanted items: list u8 | count u32 | margin u32
//              | either u8 0, index f64 or u8 1, u32 length, item key
//   next:      kind u8 = 12 | read ID f64 | items received u32
//   unchanged: kind u8 = 15 | partition u32 | applied index f64 | u16 count, then key | revision
//   f64 check:     kind u8 = 22 | partition u32 | applied index f64 | u16 count, then comparisons
//   as in
//              the log (store/entries/fields.ts)
//   lease:     kind u8 = 29 | partition u32 | lease ID f64
//   response:  the JSON header of peer_codec.ts, then per item either u8 0 (no such key), or u8 1 | key
//              | content type: u8 length, bytes | revision f64 | create revision f64
//              | expiry f64 (0 for none) | value (store/value.ts). The header's optional
//              `absolute` lists the positions of the items that have absolute deadlines.
//   key:       u16 length, bytes

import { type BytesReader, BytesWriter, CodecError } from "../../base/codec.ts";
import type { NodeId, PartitionId, Revision } from "../../base/ids.ts";
import { READ_MANY_PIECE_BYTES, READ_SIZE_BYTES_MAX } from "../../base/limits.ts";
import {
  copiedValue,
  type ExcerptQuery,
  type ItemsWanted,
  readStoredBytes,
  readStoredValue,
  ReceivedRecord,
  recordSizeBytes,
  writeRecordValue,
} from "../../store/mod.ts";
import { readCompare, writeCompare } from "../../store/entries/fields.ts";
import type {
  ComparisonCheck,
  ManyReadQuery,
  ManyReadRange,
  ReadSet,
  RecordView,
} from "../../store/types.ts";
import { encodeResponse, openResponse, RequestKind } from "./peer_codec.ts";
import type { Failure, ReadAt, ReadManyResponse } from "../api/api_types.ts";

const REVERSE = 1;
const HAS_END = 2;
const FAILS_FAST = 1;
const IGNORES_VALUES = 2;
const IS_PINNED = 4;
const TAKES_EXCERPTS = 8;
const USES_TIME = 16;
/** Approximate encoded size of an item in addition to its key and value. */
const RECORD_OVERHEAD_BYTES = 64;

/** The records of a read: first those of its keys, then those of its ranges. */
export type Items = readonly (RecordView | undefined)[];

/** The node that holds the rest of a response, and the read's ID there. */
interface Rest {
  readonly nodeId: NodeId;
  readonly read: number;
}

/** The first piece of a response. */
export interface ManyReadPiece extends ReadAt {
  readonly ok: true;
  readonly wallOffsetMs?: number;
  readonly queueAheadMs?: number;
  readonly keyCount: number;
  readonly rangeCounts: readonly number[];
  readonly items: Items;
  /** Where to fetch the remaining pieces. Absent if this is the only one. */
  readonly rest?: Rest;
}

function writeKey(writer: BytesWriter, key: string): void {
  writer.u16(key.length).latin1(key);
}

function readKey(reader: BytesReader): string {
  return reader.latin1(reader.u16());
}

export function encodeManyReadRequest(
  partition: PartitionId,
  query: ManyReadQuery,
): Uint8Array<ArrayBuffer> {
  const { keys, ranges, sizeBytesMax, failsFast, ignoresValues, snapshotId, excerpts } = query;
  const writer = new BytesWriter(1024).u8(RequestKind.ReadMany).u32(partition).u16(keys.length);
  for (const key of keys) writeKey(writer, key);
  writer.u8(ranges.length);
  for (const { start, end, limit, reverse } of ranges) {
    writer.u8((reverse ? REVERSE : 0) | (end === undefined ? 0 : HAS_END)).u32(limit);
    writeKey(writer, start);
    writeKey(writer, end ?? "");
  }
  const flags = (failsFast ? FAILS_FAST : 0) | (ignoresValues ? IGNORES_VALUES : 0) |
    (snapshotId === undefined ? 0 : IS_PINNED) | (excerpts === undefined ? 0 : TAKES_EXCERPTS) |
    (query.usesTime ? USES_TIME : 0);
  if (flags !== 0) writer.u32(sizeBytesMax ?? READ_SIZE_BYTES_MAX).u8(flags);
  else if (sizeBytesMax !== undefined) writer.u32(sizeBytesMax);
  if (snapshotId !== undefined) writeKey(writer, snapshotId);
  if (excerpts !== undefined) writeExcerptQuery(writer, excerpts);
  return writer.take();
}

function writeExcerptQuery(writer: BytesWriter, query: ExcerptQuery): void {
  writer.u16(query.endCount).u32(query.sizeBytesMax).u16(query.wanted.size);
  for (const [key, runs] of query.wanted) {
    writeKey(writer, key);
    writer.u16(runs.length);
    for (const { list, from, count, margin } of runs) {
      writer.u8(list).u32(count).u32(margin);
      if (typeof from === "number") writer.u8(0).f64(from);
      else writer.u8(1).u32(from.length).latin1(from);
    }
  }
}

function readExcerptQuery(reader: BytesReader): ExcerptQuery {
  const readRun = (): ItemsWanted => {
    const [list, count, margin] = [reader.u8(), reader.u32(), reader.u32()];
    const from = reader.boolean() ? reader.latin1(reader.u32()) : reader.f64();
    if (typeof from === "string" || Number.isSafeInteger(from)) {
      return { list, from, count, margin };
    }
    throw new CodecError(`excerpt from the invalid index ${from}`);
  };
  const [endCount, sizeBytesMax] = [reader.u16(), reader.u32()];
  const wanted = new Map(Array.from({ length: reader.u16() }, () => (
    [readKey(reader), Array.from({ length: reader.u16() }, readRun)] as const
  )));
  return { endCount, sizeBytesMax, wanted };
}

/** Decodes the body that follows the kind and the partition. Throws `CodecError`. */
export function readManyRequest(reader: BytesReader): ManyReadQuery {
  const keys = Array.from({ length: reader.u16() }, () => readKey(reader));
  const ranges = Array.from({ length: reader.u8() }, (): ManyReadRange => {
    const flags = reader.u8();
    if (flags > 3) throw new CodecError(`range with unknown flags ${flags}`);
    const limit = reader.u32();
    const start = readKey(reader);
    const end = readKey(reader);
    const reverse = (flags & REVERSE) !== 0;
    return { start, end: flags & HAS_END ? end : undefined, limit, reverse };
  });
  const bound = reader.remaining === 0 ? {} : { sizeBytesMax: reader.u32() };
  const flags = reader.remaining === 0 ? 0 : reader.u8();
  if (flags > 31) throw new CodecError(`multi-key read with unknown flags ${flags}`);
  const pinned = flags & IS_PINNED ? { snapshotId: readKey(reader) } : {};
  const excerpts = flags & TAKES_EXCERPTS ? { excerpts: readExcerptQuery(reader) } : {};
  reader.end();
  return {
    keys,
    ranges,
    ...bound,
    ...pinned,
    ...excerpts,
    ...(flags & FAILS_FAST ? { failsFast: true } : {}),
    ...(flags & USES_TIME ? { usesTime: true } : {}),
    ...(flags & IGNORES_VALUES ? { ignoresValues: true } : {}),
  };
}

export function encodeNextRequest(read: number, received: number): Uint8Array<ArrayBuffer> {
  return new BytesWriter(16).u8(RequestKind.ReadManyNext).f64(read).u32(received).take();
}

export function encodeUnchangedRequest(
  partition: PartitionId,
  { appliedIndex, keys }: ReadSet,
): Uint8Array<ArrayBuffer> {
  const writer = new BytesWriter(1024).u8(RequestKind.Unchanged).u32(partition).f64(appliedIndex);
  writer.u16(keys.length);
  for (const { key, revision } of keys) {
    writeKey(writer, key);
    writer.f64(revision);
  }
  return writer.take();
}

/** Decodes the body that follows the kind and the partition. Throws `CodecError`. */
export function readUnchangedRequest(reader: BytesReader): ReadSet {
  const appliedIndex = reader.integer();
  const keys = Array.from({ length: reader.u16() }, () => {
    const key = readKey(reader);
    return { key, revision: reader.integer() };
  });
  reader.end();
  return { appliedIndex, keys };
}

export function encodeCheckRequest(
  partition: PartitionId,
  { since, compares }: ComparisonCheck,
): Uint8Array<ArrayBuffer> {
  const writer = new BytesWriter(1024).u8(RequestKind.Check).u32(partition).f64(since);
  writer.u16(compares.length);
  for (const compare of compares) writeCompare(writer, compare);
  return writer.take();
}

/** Decodes the body that follows the kind and the partition. Throws `CodecError`. */
export function readCheckRequest(reader: BytesReader): ComparisonCheck {
  const since = reader.integer();
  const compares = Array.from({ length: reader.u16() }, () => {
    const compare = readCompare(reader);
    // The bytes may belong to a network buffer that is reused before the ReadIndex completes.
    return compare.target === "value" ? { ...compare, value: compare.value.slice() } : compare;
  });
  reader.end();
  return { since, compares };
}

export function encodeLeaseRequest(
  partition: PartitionId,
  lease: Revision,
): Uint8Array<ArrayBuffer> {
  return new BytesWriter(16).u8(RequestKind.Lease).u32(partition).f64(lease).take();
}

/** Decodes the body that follows the kind and the partition. Throws `CodecError`. */
export function readLeaseRequest(reader: BytesReader): Revision {
  const lease = reader.integer();
  reader.end();
  return lease;
}

/** Returns the number of items in the piece that starts at index `from`. */
export function pieceLength(items: Items, from: number): number {
  let sizeBytes = 0;
  let at = from;
  for (; at < items.length && sizeBytes < READ_MANY_PIECE_BYTES; at++) {
    const item = items[at];
    if (item === undefined) sizeBytes++;
    else sizeBytes += recordSizeBytes(item) + RECORD_OVERHEAD_BYTES;
  }
  return at - from;
}

/** Encodes one piece of a response. */
export function encodePiece(
  header: Record<string, unknown>,
  items: Items,
): Uint8Array<ArrayBuffer> {
  const roomBytes = items.reduce(
    (sum, item) => sum + (item === undefined ? 0 : recordSizeBytes(item) + RECORD_OVERHEAD_BYTES),
    1024,
  );
  const absolute = items.some((item) => item?.isAbsolute)
    ? items.flatMap((item, i) => item?.isAbsolute ? i : [])
    : undefined;
  return encodeResponse({ ...header, itemCount: items.length, absolute }, (writer) => {
    for (const item of items) writeItem(writer, item);
    return writer;
  }, roomBytes);
}

function writeItem(writer: BytesWriter, item: RecordView | undefined): void {
  writer.u8(item === undefined ? 0 : 1);
  if (item === undefined) return;
  writeKey(writer, item.key);
  writer.u8(item.contentType.length).latin1(item.contentType);
  writer.f64(item.revision).f64(item.createRevision).f64(item.expiresAtMs ?? 0);
  writeRecordValue(writer, item);
}

/** Decodes one piece of a response. Throws `CodecError`. */
export function decodePiece(bytes: Uint8Array, inPlace = false): ManyReadPiece | Failure {
  const { header, reader } = openResponse(bytes);
  if (!header.ok) return header;
  const { itemCount, rangeCounts = [], absolute = [], ...response } = header;
  if (!Array.isArray(rangeCounts)) {
    throw new CodecError("multi-key read response has invalid range counts");
  }
  if (!Array.isArray(absolute) || !absolute.every(Number.isInteger)) {
    throw new CodecError("multi-key read response has invalid marks of deadlines");
  }
  const items: (RecordView | undefined)[] = [];
  for (let i = 0; i < itemCount; i++) {
    if (!reader.boolean()) {
      items.push(undefined);
      continue;
    }
    const key = readKey(reader);
    const contentType = reader.latin1(reader.u8());
    const revision = reader.integer();
    const createRevision = reader.integer();
    const expiresAtMs = reader.integer() || undefined;
    const record = { key, contentType, revision, createRevision, expiresAtMs };
    items.push(
      inPlace
        ? new ReceivedRecord(record, copiedValue(readStoredBytes(reader)))
        : { ...record, value: readStoredValue(reader) },
    );
  }
  reader.end();
  for (const i of absolute) items[i] &&= Object.assign(items[i], { isAbsolute: true });
  return { ...response, rangeCounts, items };
}

/** Builds the response from its first piece and all its items. */
export function assembleResponse(piece: ManyReadPiece, items: Items): ReadManyResponse {
  const { partition, appliedIndex, timeMs, keyCount, rangeCounts, wallOffsetMs, queueAheadMs } =
    piece;
  let at = keyCount;
  const ranges = rangeCounts.map((count) => items.slice(at, at += count) as RecordView[]);
  const records = items.slice(0, keyCount);
  let response: ReadManyResponse = { ok: true, partition, appliedIndex, timeMs, records, ranges };
  if (wallOffsetMs !== undefined) response = { ...response, wallOffsetMs };
  return queueAheadMs === undefined ? response : { ...response, queueAheadMs };
}
