// Tests of the encoding of peer requests and of their JSON responses.

import { assertEquals, assertThrows } from "@std/assert";
import { utf8Bytes } from "../../../src/base/bytes.ts";
import { BytesReader, CodecError } from "../../../src/base/codec.ts";
import {
  decodeBatchResponse,
  decodeReadResponse,
  decodeWriteResponse,
  encodeBatchResponse,
  encodeJsonResponse,
  encodeReadResponse,
  encodeWriteResponse,
  openRequest,
  openResponse,
  readCutRequest,
  readItemsRequest,
  RequestKind,
  tryDecode,
} from "../../../src/node/peer/peer_codec.ts";
import { keyStateWithoutRecord } from "../../../src/store/mod.ts";
import { createRecord, createWritten, FAILURE, READ_AT } from "./peer_messages.ts";

const readerOf = (body) => new BytesReader(utf8Bytes(JSON.stringify(body)));

const createTxn = (results) =>
  createWritten({ kind: "txn", succeeded: true, revision: 9, results });

Deno.test("only the first to the last request kind can be opened", () => {
  for (const kind of [RequestKind.Write, RequestKind.ReadIndexes]) {
    assertEquals(openRequest(Uint8Array.of(kind)).kind, kind);
  }
  for (const kind of [0, RequestKind.ReadIndexes + 1]) {
    assertThrows(() => openRequest(Uint8Array.of(kind)), CodecError, `unknown kind ${kind}`);
  }
});

Deno.test("a cut request takes its options only if they are valid", () => {
  const probe = { id: "cut", holdMs: 50, since: undefined, keeps: false };
  const rows = [
    [{}, {}],
    [{ since: 7, keeps: true }, { since: 7, keeps: true }],
    [{ keeps: 1, joins: true, waitMs: "5" }, {}],
    [{ waitMs: 5, joins: true }, { waitMs: 5, joins: true }],
    [{ waitMs: 5, joins: 1 }, { waitMs: 5, joins: false }],
  ];
  for (const [sent, read] of rows) {
    assertEquals(readCutRequest(readerOf({ ...probe, ...sent })), { ...probe, ...read });
  }
  for (const wrong of [{ id: 1 }, { holdMs: "50" }, { since: 1.5 }]) {
    assertThrows(() => readCutRequest(readerOf({ ...probe, ...wrong })), CodecError, "invalid");
  }
});

Deno.test("each field of a request for items is validated", () => {
  const query = { key: "k", itemsMax: 5, after: { key: "x", list: 0 } };
  const read = (changes) => readItemsRequest(readerOf({ ...query, ...changes }));
  assertEquals(read({ moment: "cut" }), { ...query, snapshotId: "cut" });
  assertEquals(read({ after: undefined }), { ...query, after: undefined, snapshotId: undefined });
  const wrongs = [
    { key: 1 },
    { itemsMax: 1.5 },
    { moment: 1 },
    { after: null },
    { after: { key: 1, list: 0 } },
    { after: { key: "x" } },
  ];
  for (const wrong of wrongs) assertThrows(() => read(wrong), CodecError, "invalid");
});

Deno.test("a transaction's values follow its JSON in the order of their operations", () => {
  const held = (key) => ({ revision: 9, record: createRecord(key) });
  const response = createTxn([
    { kind: "get", ...held("a") },
    { kind: "put", created: false, revision: 9, previous: held("b") },
    { kind: "get", ...keyStateWithoutRecord(0) },
    { kind: "get", ...keyStateWithoutRecord(8) },
    { kind: "put", created: true, revision: 9 },
    { kind: "deleted", revision: 9, previous: held("c") },
  ]);
  const bytes = encodeWriteResponse(response);
  assertEquals(JSON.stringify(openResponse(bytes).header).includes("value of"), false);
  assertEquals(decodeWriteResponse(bytes), response);
});

Deno.test("a previous state that is undefined or null is no state", () => {
  const put = { kind: "put", created: true, revision: 9 };
  const sent = encodeWriteResponse(createTxn([{ ...put, previous: undefined }]));
  assertEquals(decodeWriteResponse(sent), createTxn([put]));
  const withNull = createTxn([{ ...put, previous: null }]);
  assertEquals(decodeWriteResponse(encodeJsonResponse(withNull)), withNull);
});

Deno.test("an omitted record sends no value", () => {
  const get = { kind: "get", revision: 9, omitted: true, record: createRecord("a") };
  assertEquals(openResponse(encodeWriteResponse(createTxn([get]))).reader.remaining, 0);
});

Deno.test("failures and missing records pass through the JSON responses unchanged", () => {
  assertEquals(decodeWriteResponse(encodeWriteResponse(FAILURE)), FAILURE);
  assertEquals(decodeBatchResponse(encodeBatchResponse(FAILURE)), FAILURE);
  assertEquals(decodeReadResponse(encodeReadResponse(FAILURE)), FAILURE);
  const missing = { ok: true, ...READ_AT };
  assertEquals(decodeReadResponse(encodeReadResponse(missing)), missing);
  const stray = { ...FAILURE, record: {} };
  assertEquals(decodeReadResponse(encodeReadResponse(stray)), stray);
});

Deno.test("the results of a batch must be an array of objects", () => {
  const decode = (answers) => decodeBatchResponse(encodeJsonResponse({ ok: true, answers }));
  assertEquals([decode([FAILURE]).count, decode([FAILURE]).at(0)], [1, FAILURE]);
  for (const answers of [undefined, "ab", [FAILURE, null], [7]]) {
    assertThrows(() => decode(answers), CodecError, "array of objects");
  }
});

Deno.test("tryDecode() hides only decoding errors", () => {
  const fail = (error) => () => {
    throw error;
  };
  assertEquals(tryDecode(fail(new CodecError("short")), new Uint8Array()), undefined);
  assertThrows(() => tryDecode(fail(new TypeError("bug")), new Uint8Array()), TypeError);
});
