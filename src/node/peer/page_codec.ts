// Wire format of scan requests and their pages between nodes. Numbers are big-endian. Records are
// sent as bytes, because escaping them in JSON would cost CPU time.
//
//   request:  kind u8 = 6 | partition u32
//             | flags u8 (1 reverse, 2 keys, 4 count, 8 has an end, 16 names a cut, 32 samples)
//             | limit u32 | size u32 | start: u16 length, bytes | end: u16 length, bytes
//             | cut name: u16 length, bytes (only with flag 16) | fraction f64 (only with flag 32)
//   response: the JSON header of peer_codec.ts with `recordCount` and `contentTypes`, then per
//   record:
//             key: u16 length, bytes | index in `contentTypes` u16 | revision f64
//             | create revision f64 | expiry f64 (0 for none) | value (store/value.ts)
//
// A multi-partition page:
//
//   request:  kind u8 = 18 | partitions: u16 count, u32 each | flags and the rest as above
//   response: the same header with `partCount`
//             | per partition: partition u32 | applied index f64 | time f64
//             | per record: index of its partition u16 | the record as above

import { BytesReader, BytesWriter, CodecError } from "../../base/codec.ts";
import type { PartitionId } from "../../base/ids.ts";
import { copyRecord, type PageQuery, readStoredBytes, writeRecordValue } from "../../store/mod.ts";
import type { RecordView } from "../../store/types.ts";
import { encodeResponse, openResponse, RequestKind } from "./peer_codec.ts";
import type { Failure, MultiPartitionPage, PageResponse, ReadAt } from "../api/api_types.ts";
import type { WireRecordList } from "./wire_types.ts";

const REVERSE = 1;
const KEYS = 2;
const COUNT = 4;
const HAS_END = 8;
const HAS_SNAPSHOT_ID = 16;
const SAMPLES = 32;
/** A count that also lists the keys that expire first. */
const LISTS_EXPIRING = COUNT | KEYS;

export function encodePageRequest(
  partition: PartitionId,
  query: PageQuery,
): Uint8Array<ArrayBuffer> {
  return withQuery(new BytesWriter(1024).u8(RequestKind.Page).u32(partition), query);
}

export function encodeMultiPageRequest(
  partitions: readonly PartitionId[],
  query: PageQuery,
): Uint8Array<ArrayBuffer> {
  const writer = new BytesWriter(1024).u8(RequestKind.MultiPartitionPage).u16(partitions.length);
  for (const partition of partitions) writer.u32(partition);
  return withQuery(writer, query);
}

function withQuery(writer: BytesWriter, query: PageQuery): Uint8Array<ArrayBuffer> {
  const { start, end, reverse, want, limit, sizeBytesMax, snapshotId, sampleAt } = query;
  const flags = (reverse ? REVERSE : 0) | (want === "keys" ? KEYS : want === "count" ? COUNT : 0) |
    (end === undefined ? 0 : HAS_END) | (snapshotId === undefined ? 0 : HAS_SNAPSHOT_ID) |
    (sampleAt === undefined ? 0 : SAMPLES) | (query.listsExpiring ? LISTS_EXPIRING : 0);
  writer.u8(flags).u32(limit).u32(sizeBytesMax).u16(start.length).latin1(start);
  writer.u16(end?.length ?? 0).latin1(end ?? "");
  if (snapshotId !== undefined) writer.u16(snapshotId.length).latin1(snapshotId);
  if (sampleAt !== undefined) writer.f64(sampleAt);
  return writer.take();
}

/** Decodes the body that follows the kind. Throws `CodecError`. */
export function readMultiPageRequest(
  reader: BytesReader,
): { readonly partitions: readonly PartitionId[]; readonly query: PageQuery } {
  const partitions = Array.from({ length: reader.u16() }, () => reader.u32());
  if (partitions.length === 0) {
    throw new CodecError("multi-partition page request lists no partitions");
  }
  return { partitions, query: readPageRequest(reader) };
}

/** Decodes the body that follows the kind and the partition. Throws `CodecError`. */
export function readPageRequest(reader: BytesReader): PageQuery {
  const flags = reader.u8();
  if (flags > 63) throw new CodecError(`page request with unknown flags ${flags}`);
  const limit = reader.u32();
  const sizeBytesMax = reader.u32();
  const start = reader.latin1(reader.u16());
  const end = reader.latin1(reader.u16());
  const snapshotId = flags & HAS_SNAPSHOT_ID ? reader.latin1(reader.u16()) : undefined;
  const sampleAt = flags & SAMPLES ? reader.f64() : undefined;
  if (sampleAt !== undefined && !(sampleAt >= 0 && sampleAt < 1)) {
    throw new CodecError(`page request with the fraction ${sampleAt}`);
  }
  reader.end();
  return {
    start,
    end: flags & HAS_END ? end : undefined,
    reverse: (flags & REVERSE) !== 0,
    want: flags & COUNT ? "count" : flags & KEYS ? "keys" : "records",
    limit,
    sizeBytesMax,
    ...(snapshotId === undefined ? {} : { snapshotId }),
    ...(sampleAt === undefined ? {} : { sampleAt }),
    ...((flags & LISTS_EXPIRING) === LISTS_EXPIRING ? { listsExpiring: true } : {}),
  };
}

export function encodePageResponse(response: PageResponse | Failure): Uint8Array<ArrayBuffer> {
  if (!response.ok) return encodeResponse(response, (writer) => writer);
  const { records } = response;
  const types = indexContentTypes(records);
  return encodeResponse({ ...response, ...describeRecords(records, types) }, (writer) => {
    for (const record of records) writeRecord(writer, record, types);
    return writer;
  });
}

export function encodeMultiPageResponse(
  { parts, positions, ...page }: MultiPartitionPage,
): Uint8Array<ArrayBuffer> {
  const { records } = page;
  const types = indexContentTypes(records);
  const header = { ok: true, ...page, ...describeRecords(records, types), partCount: parts.length };
  return encodeResponse(header, (writer) => {
    for (const { partition, appliedIndex, timeMs } of parts) {
      writer.u32(partition).f64(appliedIndex).f64(timeMs);
    }
    for (const [i, record] of records.entries()) {
      writeRecord(writer.u16(positions[i]), record, types);
    }
    return writer;
  });
}

/** Assigns an index to each distinct content type. */
function indexContentTypes(records: readonly RecordView[]): ReadonlyMap<string, number> {
  const positions = new Map<string, number>();
  for (const { contentType } of records) {
    if (!positions.has(contentType)) positions.set(contentType, positions.size);
  }
  return positions;
}

function describeRecords(
  records: readonly RecordView[],
  types: ReadonlyMap<string, number>,
): WireRecordList & { records: undefined } {
  return { records: undefined, recordCount: records.length, contentTypes: [...types.keys()] };
}

function writeRecord(
  writer: BytesWriter,
  record: RecordView,
  types: ReadonlyMap<string, number>,
): void {
  const { key, contentType, revision, createRevision, expiresAtMs } = record;
  writer.u16(key.length).latin1(key).u16(types.get(contentType)!);
  writer.f64(revision).f64(createRevision).f64(expiresAtMs ?? 0);
  writeRecordValue(writer, record);
}

/** Decodes the response to a `Page` request. Throws `CodecError`. */
export function decodePageResponse(bytes: Uint8Array): PageResponse | Failure {
  const { header, reader } = openResponse(bytes);
  if (!header.ok) return header;
  const { recordCount, contentTypes, ...response } = header;
  const records: RecordView[] = [];
  for (let i = 0; i < recordCount; i++) records.push(readRecord(reader, contentTypes));
  reader.end();
  return { ...response, records };
}

/**
 * Decodes the response to a `MultiPartitionPage` request, or returns undefined if it is an error.
 * Throws `CodecError`.
 */
export function decodeMultiPageResponse(bytes: Uint8Array): MultiPartitionPage | undefined {
  const { header, reader } = openResponse(bytes);
  if (!header.ok) return undefined;
  const { partCount, recordCount, contentTypes, count, rest } = header;
  if (!Array.isArray(rest)) {
    throw new CodecError("multi-partition page does not list its remaining ranges");
  }
  const parts: ReadAt[] = [];
  for (let i = 0; i < partCount; i++) {
    parts.push({
      partition: reader.u32(),
      appliedIndex: reader.integer(),
      timeMs: reader.integer(),
    });
  }
  const records: RecordView[] = [];
  const positions: number[] = [];
  for (let i = 0; i < recordCount; i++) {
    const position = reader.u16();
    if (position >= parts.length) {
      throw new CodecError("page record has a partition index that is out of range");
    }
    positions.push(position);
    records.push(readRecord(reader, contentTypes));
  }
  reader.end();
  return { parts, records, positions, count, rest };
}

function readRecord(reader: BytesReader, contentTypes: unknown): RecordView {
  const key = reader.latin1(reader.u16());
  const contentType = Array.isArray(contentTypes) ? contentTypes[reader.u16()] : undefined;
  if (contentType === undefined) {
    throw new CodecError("page record has an unknown content type index");
  }
  const revision = reader.integer();
  const createRevision = reader.integer();
  const expiresAtMs = reader.integer() || undefined;
  const record = { key, contentType, revision, createRevision, expiresAtMs };
  return copyRecord(record, readStoredBytes(reader));
}
