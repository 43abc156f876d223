// Tests of `Idempotency-Key` and `Pontoon-Session`: parsing, replay, and which requests count as
// identical.

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { IDEMPOTENCY_KEY_SIZE_BYTES_MAX } from "../../src/base/limits.ts";
import {
  checkScope,
  deriveBatchHeaders,
  parseIdempotency,
  quickFingerprint,
} from "../../src/http/idempotency.ts";
import { Api, assertProblem, type CallInit } from "./harness.ts";
import { assertRows, bytes, digest, rejected } from "./unit_fixtures.ts";

const SESSION = "0123456789abcdef0123456789abcdef";

Deno.test("a repeated request replays the first result", async () => {
  const api = new Api();
  const headers = { "idempotency-key": "k1" };
  const first = await api.put("/key/a", "v", headers);
  await api.put("/key/a", "other");
  const second = await api.put("/key/a", "v", headers);
  assertEquals([second.status, second.text], [first.status, first.text]);
  assertEquals(second.headers.get("pontoon-replayed"), "true");
  assertEquals(first.headers.get("pontoon-replayed"), null);
  // A replay reports the original log index (invariant: applied-index-order).
  assertEquals(second.headers.get("pontoon-applied"), "1");
  assertEquals((await api.get("/key/a")).json.value, "other");
});

Deno.test("a failed condition is cached and replayed", async () => {
  const api = new Api();
  const headers = { "idempotency-key": "k1", "if-match": "*" };
  assertEquals((await api.put("/key/a", "v", headers)).status, 412);
  await api.put("/key/a", "w");
  const again = await api.put("/key/a", "v", headers);
  assertEquals([again.status, again.headers.get("pontoon-replayed")], [412, "true"]);
});

Deno.test("reusing an idempotency key for a different request returns 422", async () => {
  const api = new Api();
  const call = (method: string, target: string, init: CallInit) =>
    api.call(method, target, {
      ...init,
      headers: { "idempotency-key": "k", "content-type": "text/a", ...init.headers as object },
    });
  assertEquals((await call("PUT", "/key/a", { body: "v" })).status, 201);
  const others: readonly (readonly [string, string, CallInit])[] = [
    ["PUT", "/key/a", { body: "w" }],
    ["PUT", "/key/a", { body: "" }],
    ["PUT", "/key/b", { body: "v" }],
    ["PUT", "/key/a?ttl=1", { body: "v" }],
    ["PUT", "/key/a", { body: "v", headers: { "if-match": "*" } }],
    ["PUT", "/key/a", { body: "v", headers: { "if-match": '"1"' } }],
    ["PUT", "/key/a", { body: "v", headers: { "if-none-match": "*" } }],
    ["PUT", "/key/a", { body: "v", headers: { "content-type": "text/b" } }],
    ["DELETE", "/key/a", {}],
  ];
  for (const [method, target, init] of others) {
    const response = await call(method, target, init);
    assertEquals([method, target, response.status], [method, target, 422]);
    assertProblem(response, "idempotency-key-reused");
  }
  // Routing, timeout and the encoding of the key are not part of the fingerprint.
  const same: readonly (readonly [string, Record<string, string>])[] = [
    ["/key/a", { "pontoon-timeout-ms": "7", "pontoon-forward": "never", accept: "x/y" }],
    ["/key/%61", {}],
    ["/key?key64=YQ", {}],
  ];
  for (const [target, headers] of same) {
    const response = await call("PUT", target, { body: "v", headers });
    assertEquals([target, response.headers.get("pontoon-replayed")], [target, "true"]);
  }
});

Deno.test("a session's result is cached until its sequence number is acknowledged", async () => {
  const api = new Api();
  const session = (seq: number, ack: number) => ({
    "pontoon-session": `${SESSION};seq=${seq};ack=${ack}`,
  });
  assertEquals((await api.put("/key/a", "1", session(1, 0))).status, 201);
  const replayed = await api.put("/key/a", "1", session(1, 0));
  assertEquals([replayed.status, replayed.headers.get("pontoon-replayed")], [201, "true"]);
  assertEquals((await api.put("/key/a", "2", session(2, 1))).status, 200);
  const late = await api.put("/key/a", "1", session(1, 0));
  assertProblem(late, "idempotency-stale");
  assertEquals(late.status, 409);
  assertEquals((await api.get("/key/a")).json.value, "2");
  const spaced = `${SESSION}; seq=3; ack=2`;
  assertEquals((await api.put("/key/a", "3", { "pontoon-session": spaced })).status, 200);
});

Deno.test("a write has a fingerprint only if it has an idempotency header", async () => {
  const api = new Api();
  await api.put("/key/a", "v");
  assertEquals(api.node.writes[0].idempotency, undefined);
  await api.put("/key/a", "v", { "idempotency-key": "~k!" });
  await api.put("/key/a", "w", { "pontoon-session": `${SESSION};seq=9;ack=4` });
  const [, bare, session] = api.node.writes.map(({ idempotency }) => idempotency);
  assert(bare?.kind === "key" && session?.kind === "session");
  assertEquals(bare.key, "~k!");
  const { sessionId, sequence, acknowledgedThrough } = session;
  assertEquals([sessionId, sequence, acknowledgedThrough], [SESSION, 9, 4]);
  assertEquals([bare.fingerprint.length, session.fingerprint.length], [16, 16]);
  assertNotEquals(bare.fingerprint, session.fingerprint);
});

Deno.test("malformed idempotency keys and sessions are rejected", async () => {
  const api = new Api();
  const rejected: HeadersInit[] = [
    { "idempotency-key": "" },
    { "idempotency-key": "a b" },
    { "idempotency-key": "é" },
    { "idempotency-key": "k".repeat(256) },
    [["idempotency-key", "a"], ["idempotency-key", "b"]],
    { "idempotency-key": "k", "pontoon-session": `${SESSION};seq=1;ack=0` },
    { "pontoon-session": "" },
    { "pontoon-session": SESSION },
    { "pontoon-session": `${SESSION};seq=0;ack=0` },
    { "pontoon-session": `${SESSION};seq=01;ack=0` },
    { "pontoon-session": `${SESSION};seq=1` },
    { "pontoon-session": `${SESSION};ack=0;seq=1` },
    { "pontoon-session": `${SESSION.toUpperCase()};seq=1;ack=0` },
    { "pontoon-session": `${SESSION.slice(1)};seq=1;ack=0` },
    { "pontoon-session": `${SESSION};seq=${"9".repeat(16)};ack=0` },
  ];
  for (const headers of rejected) {
    assertProblem(await api.put("/key/a", "v", headers), "invalid-header");
    assertProblem(await api.call("DELETE", "/key/a", { headers }), "invalid-header");
  }
  assertEquals(api.node.writes.length, 0);
  const longest = { "idempotency-key": "k".repeat(255) };
  assertEquals((await api.put("/key/a", "v", longest)).status, 201);
});

Deno.test("a quoted idempotency key may contain spaces", async () => {
  const api = new Api();
  const headers = { "idempotency-key": '"order 17"' };
  const first = await api.put("/key/a", "1", headers);
  const again = await api.put("/key/a", "1", headers);
  assertEquals([first.status, again.json.revision], [201, first.json.revision]);
  assertEquals(again.headers.get("pontoon-replayed"), "true");
  assertEquals((await api.put("/key/a", "1", { "idempotency-key": "order 17" })).status, 400);
});

const IDENTITY = {
  method: "PUT",
  route: "/key",
  key: "k",
  details: [9, undefined],
  contentType: "a/b",
};
const keyed = (idempotencyKey) => ({ idempotencyKey, session: null });
const inSession = (rest) => ({ idempotencyKey: null, session: `${SESSION};${rest}` });

// Fingerprints are stored, so a retry that spans an upgrade depends on these exact bytes.
Deno.test("the quick fingerprint of a request never changes", () =>
  assertRows((key, length) => {
    const body = new Uint8Array(length).map((_, i) => 200 + i);
    return quickFingerprint(digest, { ...IDENTITY, key }, body).toHex();
  }, [
    ["k", 0, "9711d44f0ce1b7af63871b12f4a4776c"],
    ["kk", 0, "a2766c9a1548aba6439772bded74125d"],
    ["k", 1, "32005bdfea136fae2e2a67b8256d3b26"],
    ["k", 4, "f1bd0d2b8b2054ecc2e7170755059e68"],
    ["kk", 5, "473104c1f05953c0457c6a5ec76bd202"],
    ["k", 1024, "49b4f657f321ddb2b64d481e06189d6f"],
    ["k", 1025, "6bf6e38c0332573c993ba85bc9a2340b"],
  ]));

Deno.test("the fingerprint is truncated SHA-256 unless the session asks for the quick one", () => {
  const body = bytes("v");
  const hashed = [...digest.sha256(body), ...bytes('["PUT","/key","k","a/b",9,null]')];
  const fingerprint = digest.sha256(Uint8Array.from(hashed)).slice(0, 16);
  const session = { kind: "session", sessionId: SESSION, sequence: 3, acknowledgedThrough: 2 };
  const longest = "k".repeat(IDEMPOTENCY_KEY_SIZE_BYTES_MAX);
  return assertRows((headers) => parseIdempotency(headers, digest, IDENTITY, body), [
    [keyed(longest), { kind: "key", key: longest, fingerprint }],
    [keyed(`${longest}k`), rejected("invalid-header")],
    [inSession("seq=3;ack=2;scope=all"), { ...session, fingerprint }],
    [inSession("seq=3;ack=2;quick"), {
      ...session,
      fingerprint: quickFingerprint(digest, IDENTITY, body),
    }],
  ]);
});

Deno.test("an operation of a batch has its index in its key or its sequence number", () =>
  assertRows((headers) => deriveBatchHeaders(headers)(2), [
    [keyed(null), keyed(null)],
    [keyed("k"), keyed("k/2")],
    [inSession("seq=3;ack=1;quick"), inSession("seq=5;ack=1;quick")],
  ]));

Deno.test("a session may span partitions only with scope=all", () =>
  assertRows(checkScope, [
    [keyed("k"), undefined],
    [inSession("seq=1;ack=0;scope=all"), undefined],
    [inSession("seq=1;ack=0;quick"), rejected("cross-partition")],
  ]));
