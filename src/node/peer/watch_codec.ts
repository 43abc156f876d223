// Wire format for reading a partition's watch history from another node.
//
//   request:  kind u8 = 9 | partition u32 | revision f64 | sub-index u32 | wait in ms u32
//             | filter u8 (0 prefix, 1 key) | prefix or key: u16 length, bytes
//             | optional: documents u8 (0 all, 1 latest)
//   response: the JSON header of peer_codec.ts with `eventCount` and, if a key is leased,
//             `leaseTtlsMs` (pairs of an event's index and its lease's TTL) and likewise
//             `wallDeadlinesMs` and `redisEvents`, then per event:
//             revision f64 | sub-index u32 | kind u8 (0 put, 1 delete, 2 expire, 3 evict)
//             | key: u16 length, bytes
//             | for a put: create revision f64 | expiry f64 (0 for none)
//             | content type: u8 length, bytes | value (store/value.ts)

import { BytesReader, BytesWriter, CodecError } from "../../base/codec.ts";
import type { PartitionId } from "../../base/ids.ts";
import { readStoredValue, writeStoredValue } from "../../store/mod.ts";
import type { WatchEvent, WatchFilter } from "../../store/types.ts";
import { encodeResponse, openResponse, RequestKind } from "./peer_codec.ts";
import type { EventQuery, EventsResponse, Failure } from "../api/api_types.ts";

const KINDS = ["put", "delete", "expire", "evict"] as const;
const DOCUMENTS = ["all", "latest"] as const;

interface EventsRequest extends EventQuery {
  /** Maximum wait for the first event. With 0, the request returns immediately. */
  readonly waitMs: number;
}

export function encodeEventsRequest(
  partition: PartitionId,
  { position, filter, waitMs }: EventsRequest,
): Uint8Array<ArrayBuffer> {
  const text = filter.kind === "key" ? filter.key : filter.prefix;
  const writer = new BytesWriter(text.length + 40).u8(RequestKind.Events).u32(partition)
    .f64(position.revision).u32(position.subIndex).u32(waitMs)
    .u8(filter.kind === "key" ? 1 : 0).u16(text.length).latin1(text);
  if (filter.documents !== undefined) writer.u8(DOCUMENTS.indexOf(filter.documents));
  return writer.take();
}

/** Decodes the body that follows the kind and the partition. Throws `CodecError`. */
export function readEventsRequest(reader: BytesReader): EventsRequest {
  const position = { revision: reader.integer(), subIndex: reader.u32() };
  const waitMs = reader.u32();
  const byKey = reader.boolean();
  const text = reader.latin1(reader.u16());
  const filter: WatchFilter = byKey ? { kind: "key", key: text } : { kind: "prefix", prefix: text };
  if (reader.remaining === 0) return { position, waitMs, filter };
  const documents = DOCUMENTS[reader.u8()];
  if (documents === undefined) {
    throw new CodecError("events request has an unknown documents option");
  }
  reader.end();
  return { position, waitMs, filter: { ...filter, documents } };
}

export function encodeEventsResponse(response: EventsResponse | Failure): Uint8Array<ArrayBuffer> {
  if (!response.ok) return encodeResponse(response, (writer) => writer);
  const { events } = response;
  const listPairs = (field: "leaseTtlMs" | "wallDeadlineMs" | "redisEvents") => {
    const pairs = events.flatMap((event, i) =>
      event[field] === undefined ? [] : [[i, event[field]]]
    );
    return pairs.length > 0 ? pairs : undefined;
  };
  const counts = {
    eventCount: events.length,
    leaseTtlsMs: listPairs("leaseTtlMs"),
    wallDeadlinesMs: listPairs("wallDeadlineMs"),
    redisEvents: listPairs("redisEvents"),
  };
  return encodeResponse({ ...response, events: undefined, ...counts }, (writer) => {
    for (const event of events) writeEvent(writer, event);
    return writer;
  });
}

function writeEvent(writer: BytesWriter, event: WatchEvent): void {
  const { revision, subIndex, kind, key } = event;
  writer.f64(revision).u32(subIndex).u8(KINDS.indexOf(event.evicted ? "evict" : kind)).u16(
    key.length,
  ).latin1(key);
  if (kind !== "put") return;
  const { value = "", contentType = "", createRevision = 0, expiresAtMs } = event;
  writer.f64(createRevision).f64(expiresAtMs ?? 0);
  writer.u8(contentType.length).latin1(contentType);
  writeStoredValue(writer, value);
}

/** Decodes the response to an `Events` request. Throws `CodecError`. */
export function decodeEventsResponse(bytes: Uint8Array): EventsResponse | Failure {
  const { header, reader } = openResponse(bytes);
  if (!header.ok) return header;
  const { eventCount, leaseTtlsMs, wallDeadlinesMs, redisEvents: notes, ...response } = header;
  const events: WatchEvent[] = [];
  for (let i = 0; i < eventCount; i++) events.push(readEvent(reader));
  reader.end();
  const leased = new Map<number, number>(leaseTtlsMs);
  for (const [i, leaseTtlMs] of leased) events[i] &&= { ...events[i], leaseTtlMs };
  const absolute = new Map<number, number>(wallDeadlinesMs);
  for (const [i, wallDeadlineMs] of absolute) events[i] &&= { ...events[i], wallDeadlineMs };
  for (const [i, redisEvents] of new Map<number, string>(notes)) {
    events[i] &&= { ...events[i], redisEvents };
  }
  return { ...response, events };
}

function readEvent(reader: BytesReader): WatchEvent {
  const revision = reader.integer();
  const subIndex = reader.u32();
  const kind = KINDS[reader.u8()];
  if (kind === undefined) throw new CodecError("watch event of unknown kind");
  const key = reader.latin1(reader.u16());
  if (kind === "evict") return { revision, subIndex, kind: "delete", key, evicted: true };
  if (kind !== "put") return { revision, subIndex, kind, key };
  const createRevision = reader.integer();
  const expiresAtMs = reader.integer() || undefined;
  const contentType = reader.latin1(reader.u8());
  const value = readStoredValue(reader);
  return { revision, subIndex, kind, key, value, contentType, createRevision, expiresAtMs };
}
