// Tests of the wire format of multi-key reads, read validation and comparison checks.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import { READ_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { encodeJsonResponse } from "../../../src/node/peer/peer_codec.ts";
import {
  decodePiece,
  encodeCheckRequest,
  encodeManyReadRequest,
  encodePiece,
  encodeUnchangedRequest,
  readCheckRequest,
  readManyRequest,
  readUnchangedRequest,
} from "../../../src/node/peer/read_many_codec.ts";
import { assertExactLength, createRecord, FAILURE, openBody, READ_AT } from "./peer_messages.ts";

const QUERY = { keys: ["a", "b"], ranges: [] };
const RANGE = { start: "a", end: undefined, limit: 5, reverse: false };
const HEADER = { ok: true, ...READ_AT, keyCount: 3 };
const ITEMS = [createRecord("a"), undefined, createRecord("c", { expiresAtMs: 6000 })];

const readRequest = (bytes) => readManyRequest(openBody(bytes));

Deno.test("each option of a multi-key read survives on its own", () => {
  const sizeBytesMax = 900;
  const options = [
    {},
    { sizeBytesMax },
    { sizeBytesMax, failsFast: true },
    { sizeBytesMax, ignoresValues: true },
    { sizeBytesMax, usesTime: true },
    { sizeBytesMax, snapshotId: "cut" },
    { sizeBytesMax, failsFast: true, ignoresValues: true, snapshotId: "cut" },
    { ranges: [RANGE, { ...RANGE, end: "" }, { ...RANGE, end: "z", reverse: true }] },
  ];
  for (const query of options.map((option) => ({ ...QUERY, ...option }))) {
    assertEquals(readRequest(encodeManyReadRequest(3, query)), query);
  }
});

Deno.test("flags without a size limit are sent with the default limit", () => {
  const { sizeBytesMax } = readRequest(encodeManyReadRequest(3, { ...QUERY, failsFast: true }));
  assertEquals(sizeBytesMax, READ_SIZE_BYTES_MAX);
});

Deno.test("an excerpt query survives encoding", () => {
  const runs = [
    { list: 1, from: -3, count: 2 ** 32 - 1, margin: 8 },
    { list: 0, from: "\0\xff", count: 2, margin: 0 },
  ];
  const excerpts = { endCount: 4, wanted: new Map([["k", runs]]), sizeBytesMax: 1000 };
  const query = { keys: ["k"], ranges: [], sizeBytesMax: 5, snapshotId: "s", excerpts };
  assertEquals(readRequest(encodeManyReadRequest(7, query)), query);
});

Deno.test("unknown flags of a multi-key read or of its ranges are rejected", () => {
  const flagged = encodeManyReadRequest(3, { ...QUERY, failsFast: true });
  assertThrows(() => readRequest(flagged.with(-1, 32)), CodecError, "unknown flags 32");
  const ranged = encodeManyReadRequest(3, { keys: [], ranges: [RANGE] });
  assertThrows(() => readRequest(ranged.with(8, 4)), CodecError, "unknown flags 4");
});

Deno.test("requests and pieces must have exactly their length", () => {
  assertExactLength(readRequest, encodeManyReadRequest(3, { ...QUERY, snapshotId: "cut" }));
  assertExactLength(
    (bytes) => readUnchangedRequest(openBody(bytes)),
    encodeUnchangedRequest(3, { appliedIndex: 4, keys: [{ key: "a", revision: 2 }] }),
  );
  assertExactLength(
    (bytes) => readCheckRequest(openBody(bytes)),
    encodeCheckRequest(3, { since: 4, compares: [] }),
  );
  assertExactLength(decodePiece, encodePiece(HEADER, ITEMS));
});

Deno.test("a compared value outlives the buffer of its request", () => {
  const compares = [
    { target: "value", key: "a", operator: "=", value: Uint8Array.of(1, 2) },
    { target: "revision", key: "b", operator: "=", revision: 7 },
  ];
  const request = encodeCheckRequest(3, { since: 4, compares });
  const check = readCheckRequest(openBody(request));
  request.fill(0);
  assertEquals(check, { since: 4, compares });
});

Deno.test("a failure is no piece, and range counts must be an array", () => {
  assertEquals(decodePiece(encodeJsonResponse(FAILURE)), FAILURE);
  const bytes = encodePiece({ ...HEADER, rangeCounts: 1 }, []);
  assertThrows(() => decodePiece(bytes), CodecError, "range counts");
});
