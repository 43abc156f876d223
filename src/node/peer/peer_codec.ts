// Encoding of peer requests and their responses. `peer_handlers.ts` describes the body and the
// handler of each request kind, and `wire_types.ts` has the schema of the JSON.
//
//   request:  kind u8 | body
//   response: JSON length u32 | JSON | the values of its records (store/value.ts), in order
//
// The most frequent responses also have a binary encoding (`binary_responses.ts`).
//
// Internal objects are serialized directly, so their property names are part of the protocol.
// `wire_checks.ts` guards them against renames.

import { utf8Bytes, utf8TextOrUndefined } from "../../base/bytes.ts";
import { BytesReader, BytesWriter, CodecError, Slab } from "../../base/codec.ts";
import type { NodeId, PartitionId, ReplicaId } from "../../base/ids.ts";
import type { ReadVote } from "../../raft/mod.ts";
import {
  keyStateWithoutRecord,
  readStoredValue,
  type StoredValue,
  writeStoredValue,
} from "../../store/mod.ts";
import type { ItemsQuery, KeyState, RecordView } from "../../store/types.ts";
import type {
  BatchResponse,
  CutProbe,
  Failure,
  ReadResponse,
  WriteResponse,
} from "../api/api_types.ts";
import {
  decodeBinaryBatch,
  decodeBinaryRead,
  decodeBinaryWrite,
  ResponseTag,
} from "./binary_responses.ts";
import type { WireChangesResponse, WireItemsRequest } from "./wire_types.ts";

export const enum RequestKind {
  Write = 1,
  Read = 2,
  Meta = 3,
  SnapshotRequest = 4,
  Suspect = 5,
  Page = 6,
  Transfer = 7,
  ListLeaders = 8,
  Events = 9,
  Report = 10,
  ReadMany = 11,
  ReadManyNext = 12,
  Memory = 13,
  Changes = 14,
  Unchanged = 15,
  Items = 16,
  CutProbe = 17,
  MultiPartitionPage = 18,
  ForwardedCommand = 19,
  ReleaseSnapshot = 20,
  Check = 22,
  VotedRead = 21,
  Value = 23,
  Reservation = 24,
  HotKeys = 25,
  Transaction = 26,
  DelegatedCut = 27,
  Cache = 28,
  Lease = 29,
  LaggingReader = 30,
  ReadIndexes = 31,
}

const requestWriter = new BytesWriter();
/** Allocator for frequent requests, which are copied to a send queue and then dropped. */
const requestSlab = new Slab();

/** Encodes a request to a partition's leader. */
export function encodeRequest(
  kind: RequestKind,
  partition: PartitionId,
  body: Uint8Array,
): Uint8Array<ArrayBuffer> {
  return requestWriter.u8(kind).u32(partition).raw(body).takeInto(requestSlab);
}

export function encodeReadRequest(partition: PartitionId, key: string): Uint8Array<ArrayBuffer> {
  return requestWriter.u8(RequestKind.Read).u32(partition).latin1(key).takeInto(requestSlab);
}

/** Prefixes an encoded read request with the sender's vote. */
export function encodeVotedRead({ from, term }: ReadVote, request: Uint8Array): Uint8Array {
  requestWriter.u8(RequestKind.VotedRead).f64(from).f64(term);
  return requestWriter.raw(request).takeInto(requestSlab);
}

/** Decodes the vote that follows the kind of a `VotedRead`. Throws `CodecError`. */
export function readVote(reader: BytesReader): ReadVote {
  return { from: reader.integer(), term: reader.integer() };
}

export function encodeItemsRequest(partition: PartitionId, query: ItemsQuery): Uint8Array {
  const { snapshotId, ...position } = query;
  const body: WireItemsRequest = { ...position, moment: snapshotId };
  return encodeRequest(RequestKind.Items, partition, utf8Bytes(JSON.stringify(body)));
}

export function encodeReleaseRequest(snapshotId: string): Uint8Array<ArrayBuffer> {
  return new BytesWriter(snapshotId.length + 1).u8(RequestKind.ReleaseSnapshot).latin1(snapshotId)
    .view();
}

export function encodeCutRequest(partition: PartitionId, probe: CutProbe): Uint8Array {
  return encodeRequest(RequestKind.CutProbe, partition, utf8Bytes(JSON.stringify(probe)));
}

/** Decodes the body that follows the kind and the partition. Throws `CodecError`. */
export function readCutRequest(reader: BytesReader): CutProbe {
  const { id, holdMs, waitMs, joins, isTurn, since, keeps } = parseObject(
    reader.raw(reader.remaining),
  );
  const isWhole = typeof id === "string" && Number.isFinite(holdMs) &&
    (since === undefined || Number.isSafeInteger(since));
  const waits = Number.isFinite(waitMs) ? { waitMs, joins: joins === true } : {};
  const turn = isTurn === true ? { isTurn } : {};
  if (isWhole) return { id, holdMs, since, keeps: keeps === true, ...waits, ...turn };
  throw new CodecError("Cannot decode a consistent-cut request: a field is missing or invalid");
}

/** Decodes the body that follows the kind and the partition. Throws `CodecError`. */
export function readItemsRequest(reader: BytesReader): ItemsQuery {
  const { key, after, itemsMax, moment: snapshotId } = parseObject(reader.raw(reader.remaining));
  const isWhole = typeof key === "string" && Number.isInteger(itemsMax) &&
    (snapshotId === undefined || typeof snapshotId === "string") &&
    (after === undefined || typeof after?.key === "string" && Number.isInteger(after.list));
  if (isWhole) return { key, after, itemsMax, snapshotId };
  throw new CodecError(
    "Cannot decode a request for collection items: a field is missing or invalid",
  );
}

export function encodeMetaRequest(command: Uint8Array): Uint8Array<ArrayBuffer> {
  return new BytesWriter(command.length + 8).u8(RequestKind.Meta).raw(command).view();
}

/** Encodes a `SnapshotRequest` or `Suspect` request. */
export function encodeReplicaRequest(
  kind: RequestKind,
  partition: PartitionId,
  replicaId: ReplicaId,
): Uint8Array<ArrayBuffer> {
  return new BytesWriter(16).u8(kind).u32(partition).f64(replicaId).view();
}

export function encodeTransferRequest(
  partition: PartitionId,
  to: NodeId,
): Uint8Array<ArrayBuffer> {
  return new BytesWriter(96).u8(RequestKind.Transfer).u32(partition).latin1(to).view();
}

export function encodeLeadsRequest(): Uint8Array<ArrayBuffer> {
  return new BytesWriter(1).u8(RequestKind.ListLeaders).view();
}

/** Encodes a memory pressure notification. `need` is a `MemoryPressure`. */
export function encodeMemoryRequest(need: number, diskRoomBytes?: number): Uint8Array<ArrayBuffer> {
  const writer = new BytesWriter(10).u8(RequestKind.Memory).u8(need);
  return (diskRoomBytes === undefined ? writer : writer.integer(diskRoomBytes)).view();
}

/**
 * Encodes a request for a node's report, with its events after position `change` of incarnation
 * `boots`.
 */
export function encodeReportRequest(boots: number, change: number): Uint8Array<ArrayBuffer> {
  return new BytesWriter(24).u8(RequestKind.Report).f64(boots).f64(change).view();
}

export function encodeHotKeysRequest(durationMs: number): Uint8Array<ArrayBuffer> {
  return new BytesWriter(8).u8(RequestKind.HotKeys).u32(durationMs).view();
}

/** Returns a request's kind and a reader of the rest. Throws `CodecError`. */
export function openRequest(body: Uint8Array): { kind: RequestKind; reader: BytesReader } {
  const reader = new BytesReader(body);
  const kind = reader.u8();
  if (kind < RequestKind.Write || kind > RequestKind.ReadIndexes) {
    throw new CodecError(`peer request of unknown kind ${kind}`);
  }
  return { kind, reader };
}

/**
 * Moves a record's value to `values`. Values are sent after the JSON so that they need no escaping.
 */
function withoutValue(record: RecordView, values: StoredValue[]): unknown {
  values.push(record.value);
  return { ...record, value: undefined };
}

function withoutHeldValue(keyState: KeyState, values: StoredValue[]): unknown {
  if (keyState.omitted || keyState.record === undefined) return keyState;
  return { ...keyState, record: withoutValue(keyState.record, values) };
}

function packed(header: unknown, values: readonly StoredValue[]): Uint8Array<ArrayBuffer> {
  if (values.length === 0) return encodeResponse(header, (writer) => writer, 0);
  return encodeResponse(header, (writer) => {
    for (const value of values) writeStoredValue(writer, value);
    return writer;
  });
}

/**
 * Encodes a response with a JSON header and a binary part that `write` appends. `roomBytes` is the
 * capacity to preallocate for that part.
 */
export function encodeResponse(
  header: unknown,
  write: (writer: BytesWriter) => BytesWriter,
  roomBytes = 1024,
): Uint8Array<ArrayBuffer> {
  const text = utf8Bytes(JSON.stringify(header));
  return write(new BytesWriter(text.length + 4 + roomBytes).u32(text.length).raw(text)).view();
}

export function encodeWriteResponse(response: WriteResponse | Failure): Uint8Array<ArrayBuffer> {
  if (!response.ok || response.applied.result.kind !== "txn") return packed(response, []);
  const values: StoredValue[] = [];
  const results = response.applied.result.results.map((operationResult) => {
    if (operationResult.kind === "get") return withoutHeldValue(operationResult, values);
    if (!("previous" in operationResult) || operationResult.previous === undefined) {
      return operationResult;
    }
    return { ...operationResult, previous: withoutHeldValue(operationResult.previous, values) };
  });
  const result = { ...response.applied.result, results };
  return packed({ ...response, applied: { ...response.applied, result } }, values);
}

export function encodeBatchResponse(response: BatchResponse | Failure): Uint8Array<ArrayBuffer> {
  if (!response.ok) return packed(response, []);
  const responses = Array.from({ length: response.count }, (_, position) => response.at(position));
  return packed(
    { ok: true, answers: responses } satisfies Record<keyof WireChangesResponse, unknown>,
    [],
  );
}

export function encodeReadResponse(response: ReadResponse | Failure): Uint8Array<ArrayBuffer> {
  if (!response.ok || response.record === undefined) return packed(response, []);
  const values: StoredValue[] = [];
  return packed({ ...response, record: withoutValue(response.record, values) }, values);
}

/** Encodes a response that consists only of JSON. */
export function encodeJsonResponse(response: unknown): Uint8Array<ArrayBuffer> {
  return packed(response, []);
}

type PackedRecord = Omit<RecordView, "value">;

function restoreRecord(packedRecord: PackedRecord, reader: BytesReader): RecordView {
  if (packedRecord === null) {
    throw new CodecError("Cannot decode a peer's response: a record is null");
  }
  const { key, contentType, revision, createRevision, expiresAtMs } = packedRecord;
  const value = readStoredValue(reader);
  return { key, value, contentType, revision, createRevision, expiresAtMs };
}

interface PackedHeld {
  readonly kind?: string;
  readonly revision: number;
  readonly record?: PackedRecord;
}

function restoreHeld<T extends PackedHeld>(keyState: T, reader: BytesReader): T {
  // A key that has a revision but no record exists, and its record was omitted.
  if (keyState.record === undefined) {
    return { ...keyState, ...keyStateWithoutRecord(keyState.revision) };
  }
  return { ...keyState, record: restoreRecord(keyState.record, reader) };
}

// deno-lint-ignore no-explicit-any -- each caller knows the wire type of its message
export function parseObject(bytes: Uint8Array): any {
  let value: unknown;
  try {
    value = JSON.parse(utf8TextOrUndefined(bytes) ?? "");
  } catch (cause) {
    throw new CodecError("Cannot decode a peer's message: not JSON", { cause });
  }
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value;
  throw new CodecError("Cannot decode a peer's message: not a JSON object");
}

/** Returns a response's JSON header and a reader of its binary part. Throws `CodecError`. */
export function openResponse(
  bytes: Uint8Array,
): { header: ReturnType<typeof parseObject>; reader: BytesReader } {
  const reader = new BytesReader(bytes);
  return { header: parseObject(reader.raw(reader.u32())), reader };
}

/** Decodes a peer's response, and returns undefined if `decode` throws `CodecError`. */
export function tryDecode<T>(decode: (bytes: Uint8Array) => T, bytes: Uint8Array): T | undefined {
  try {
    return decode(bytes);
  } catch (cause) {
    if (cause instanceof CodecError) return undefined;
    throw cause;
  }
}

/** Returns `value` if it is an array of objects, and otherwise throws `CodecError`. */
function asObjects<T>(value: unknown): T[] {
  if (
    Array.isArray(value) &&
    value.every((element) => typeof element === "object" && element !== null)
  ) {
    return value;
  }
  throw new CodecError("Cannot decode a peer's response: expected an array of objects");
}

/** Decodes the response to a `Write` request. Throws `CodecError`. */
export function decodeWriteResponse(bytes: Uint8Array): WriteResponse | Failure {
  if (bytes[0] === ResponseTag.Write) return decodeBinaryWrite(bytes);
  const { header, reader } = openResponse(bytes);
  const result = header.applied?.result;
  if (result?.kind === "txn") {
    const results = asObjects<PackedHeld & { previous?: PackedHeld }>(result.results);
    result.results = results.map((operationResult) =>
      operationResult.kind === "get"
        ? restoreHeld(operationResult, reader)
        : operationResult.previous == null
        ? operationResult
        : { ...operationResult, previous: restoreHeld(operationResult.previous, reader) }
    );
  }
  return header;
}

/** Decodes the response to a `Changes` request. Throws `CodecError`. */
export function decodeBatchResponse(bytes: Uint8Array): BatchResponse | Failure {
  if (bytes[0] === ResponseTag.Batch) return decodeBinaryBatch(bytes);
  const { header } = openResponse(bytes);
  if (!header.ok) return header;
  const responses = asObjects<WriteResponse | Failure>(header.answers);
  return { ok: true, count: responses.length, at: (position) => responses[position] };
}

/** Decodes the response to a `Read` or `Items` request for `key`. Throws `CodecError`. */
export function decodeReadResponse(bytes: Uint8Array, key = ""): ReadResponse | Failure {
  if (bytes[0] === ResponseTag.Read) return decodeBinaryRead(bytes, key);
  const { header, reader } = openResponse(bytes);
  if (header.ok && header.record !== undefined) {
    header.record = restoreRecord(header.record, reader);
  }
  return header;
}

/** Decodes a JSON-only response without validating its fields. Throws `CodecError`. */
export function decodeJsonResponse<T>(bytes: Uint8Array): T {
  return openResponse(bytes).header;
}
