// Tests of the wire format of scan requests and pages.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import {
  decodeMultiPageResponse,
  decodePageResponse,
  encodeMultiPageRequest,
  encodeMultiPageResponse,
  encodePageRequest,
  encodePageResponse,
  readMultiPageRequest,
  readPageRequest,
} from "../../../src/node/peer/page_codec.ts";
import {
  encodeJsonResponse,
  encodeResponse,
  openResponse,
} from "../../../src/node/peer/peer_codec.ts";
import { assertExactLength, createRecord, FAILURE, openBody, READ_AT } from "./peer_messages.ts";

const QUERY = {
  start: "a",
  end: undefined,
  reverse: false,
  want: "records",
  limit: 10,
  sizeBytesMax: 500,
};
const RECORDS = [
  createRecord("a"),
  createRecord("b", { contentType: "image/png", expiresAtMs: 6000 }),
  createRecord("c"),
];
const PAGE = { ok: true, ...READ_AT, records: RECORDS, count: 3 };
const MULTI_PAGE = {
  parts: [READ_AT, { ...READ_AT, partition: 4 }],
  records: RECORDS,
  positions: [1, 0, 1],
  count: 3,
  rest: [{ partitions: [4], after: "c" }],
};

/** Returns the response with other fields in its header. */
function changeHeader(bytes, changes) {
  const { header, reader } = openResponse(bytes);
  const body = reader.raw(reader.remaining);
  return encodeResponse({ ...header, ...changes }, (writer) => writer.raw(body));
}

Deno.test("each option of a page request survives on its own", () => {
  const options = [
    {},
    { end: "" },
    { end: "z" },
    { reverse: true },
    { want: "keys" },
    { want: "count" },
    { snapshotId: "cut" },
  ];
  for (const query of options.map((option) => ({ ...QUERY, ...option }))) {
    const request = encodePageRequest(3, query);
    assertEquals(readPageRequest(openBody(request)), query);
    assertExactLength((bytes) => readPageRequest(openBody(bytes)), request);
  }
});

Deno.test("a page request may have every known flag, but no other", () => {
  const request = encodePageRequest(3, { ...QUERY, snapshotId: "cut" });
  assertEquals(readPageRequest(openBody(request.with(5, 31))).want, "count");
  assertThrows(() => readPageRequest(openBody(request.with(5, 64))), CodecError, "unknown flags");
});

Deno.test("a multi-partition page request must list a partition", () => {
  const read = (partitions) =>
    readMultiPageRequest(openBody(encodeMultiPageRequest(partitions, QUERY), 1));
  assertEquals(read([7]), { partitions: [7], query: QUERY });
  assertThrows(() => read([]), CodecError, "lists no partitions");
});

Deno.test("a failure is returned for a page, and is undefined for a multi-partition page", () => {
  assertEquals(decodePageResponse(encodePageResponse(FAILURE)), FAILURE);
  assertEquals(decodeMultiPageResponse(encodeJsonResponse(FAILURE)), undefined);
});

Deno.test("a page must have exactly its length", () => {
  assertExactLength(decodePageResponse, encodePageResponse(PAGE));
  assertExactLength(decodeMultiPageResponse, encodeMultiPageResponse(MULTI_PAGE));
});

Deno.test("a record must refer to a listed content type", () => {
  for (const contentTypes of [["text/plain"], "ab", undefined]) {
    const bytes = changeHeader(encodePageResponse(PAGE), { contentTypes });
    assertThrows(() => decodePageResponse(bytes), CodecError, "unknown content type");
  }
});

Deno.test("a multi-partition page needs its remaining ranges and valid partition indexes", () => {
  const decode = (changes) =>
    decodeMultiPageResponse(encodeMultiPageResponse({ ...MULTI_PAGE, ...changes }));
  assertThrows(() => decode({ rest: undefined }), CodecError, "remaining ranges");
  assertThrows(() => decode({ positions: [0, 1, 2] }), CodecError, "out of range");
});
