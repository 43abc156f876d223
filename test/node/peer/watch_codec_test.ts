// Tests of the wire format of watch requests and events.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import { openResponse } from "../../../src/node/peer/peer_codec.ts";
import {
  decodeEventsResponse,
  encodeEventsRequest,
  encodeEventsResponse,
  readEventsRequest,
} from "../../../src/node/peer/watch_codec.ts";
import { assertExactLength, createRecord, FAILURE, openBody } from "./peer_messages.ts";

const position = { revision: 9, subIndex: 1 };
const events = [
  { kind: "expire", key: "a", ...position },
  { kind: "put", ...createRecord("b"), ...position },
  { kind: "put", ...createRecord("c", { expiresAtMs: 6000 }), ...position },
];
const RESPONSE = { ok: true, partition: 3, timeMs: 5000, position, events };

const encode = (filter) => encodeEventsRequest(3, { position, waitMs: 50, filter });
const read = (bytes) => readEventsRequest(openBody(bytes));

Deno.test("a watch request keeps its filter, with or without the documents option", () => {
  const filters = [
    { kind: "key", key: "k" },
    { kind: "prefix", prefix: "p" },
    { kind: "key", key: "k", documents: "all" },
    { kind: "prefix", prefix: "", documents: "latest" },
  ];
  for (const filter of filters) assertEquals(read(encode(filter)).filter, filter);
});

Deno.test("an unknown documents option, or bytes after it, are rejected", () => {
  const bytes = encode({ kind: "key", key: "k", documents: "all" });
  assertThrows(() => read(bytes.with(-1, 2)), CodecError, "unknown documents option");
  assertThrows(() => read(Uint8Array.of(...bytes, 0)), CodecError);
});

Deno.test("events and failures survive, and a response must have exactly its length", () => {
  assertEquals(decodeEventsResponse(encodeEventsResponse(RESPONSE)), RESPONSE);
  assertEquals(decodeEventsResponse(encodeEventsResponse(FAILURE)), FAILURE);
  assertExactLength(decodeEventsResponse, encodeEventsResponse(RESPONSE));
});

Deno.test("an event of an unknown kind is rejected", () => {
  const bytes = encodeEventsResponse(RESPONSE);
  const kindAt = bytes.length - openResponse(bytes).reader.remaining + 12;
  assertThrows(() => decodeEventsResponse(bytes.with(kindAt, 4)), CodecError, "unknown kind");
});
