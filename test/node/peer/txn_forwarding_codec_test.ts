// Tests of the wire format of forwarded cross-partition transactions.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import { encodeJsonResponse } from "../../../src/node/peer/peer_codec.ts";
import {
  decodeTxnResponse,
  encodeTxnRequest,
  encodeTxnResponse,
  readTxnRequest,
} from "../../../src/node/peer/txn_forwarding_codec.ts";
import { txnLimits } from "../../../src/store/mod.ts";
import { assertExactLength, FAILURE, openBody } from "./peer_messages.ts";

const limits = txnLimits(1000);
const GET = { kind: "get", key: "a" };
const RESPONSE = {
  ok: true,
  result: { kind: "txn", succeeded: true, revision: 0, results: [] },
  replayed: true,
  applied: new Map([[1, 10], [2, 20]]),
  timeMs: 5000,
};

const encode = (...then) =>
  encodeTxnRequest({ command: { kind: "txn", compares: [], then, else: [] }, limits });
const read = (bytes) => readTxnRequest(openBody(bytes, 1));

Deno.test("a forwarded transaction must have exactly its length", () => {
  assertExactLength(read, encode(GET));
});

Deno.test("a transaction can have a range, but no stamped key", () => {
  const range = { kind: "deleteRange", start: "a", end: "b" };
  assertEquals(read(encode(GET, range)).command.then, [GET, range]);
  const value = new Uint8Array();
  const stamped = { kind: "putStamped", prefix: "{t}", suffix: "", value, contentType: "t" };
  assertThrows(() => read(encode(GET, stamped)), CodecError, "stamped key");
});

Deno.test("a transaction that cannot be encoded leaves nothing in the next message", () => {
  const fail = () => assertThrows(() => encode({ kind: "get", key: "k".repeat(70_000) }));
  fail();
  assertEquals(read(encode(GET)).command.then, [GET]);
  fail();
  assertEquals(decodeTxnResponse(encodeTxnResponse(RESPONSE)), RESPONSE);
});

Deno.test("a failure is decoded on its own and in place of the result", () => {
  assertEquals(decodeTxnResponse(encodeTxnResponse(FAILURE)), FAILURE);
  const wrapped = Uint8Array.of(0x86, 0, 0, ...encodeJsonResponse(FAILURE));
  assertEquals(decodeTxnResponse(wrapped), FAILURE);
});
