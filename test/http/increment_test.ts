// Tests of `POST /key/KEY/increment` and of the read-modify-write operations of `POST /txn`.

import { assertEquals } from "@std/assert";
import { TTL_MS_MAX } from "../../src/base/limits.ts";
import { parseExpiry, parseIncrementBody } from "../../src/http/increment.ts";
import { Api, assertProblem } from "./harness.ts";
import { assertRows, bytes, rejected } from "./unit_fixtures.ts";

const headers = { "content-type": "application/json" };

function post(api: Api, target: string, document: unknown, more: HeadersInit = {}) {
  const body = new TextEncoder().encode(JSON.stringify(document));
  return api.call("POST", target, { body, headers: { ...headers, ...more } });
}

Deno.test("an increment returns the new value and stores it as text", async () => {
  const api = new Api();
  const first = await post(api, "/key/n/increment", {});
  assertEquals([first.status, first.json], [200, { key: "n", value: "1", revision: 1 }]);
  assertEquals(first.headers.get("etag"), '"1"');
  const big = await post(api, "/key/n/increment", { by: "9007199254740993", ttl: 5 });
  assertEquals(big.json.value, "9007199254740994");
  const read = (await api.get("/key/n")).json;
  assertEquals([read.value, read.ttlMs], ["9007199254740994", 5000]);
  await api.put("/key/n", "41");
  assertEquals((await post(api, "/key?key64=bg", {})).status, 405);
  assertEquals((await post(api, "/key/increment?key64=bg", {})).json.value, "42");
});

Deno.test("an increment without a body adds 1, unless a web page may have forged it", async () => {
  const api = new Api();
  const send = (init) => api.call("POST", "/key/n/increment", init);
  const form = { "content-type": "application/x-www-form-urlencoded" };
  const origin = { origin: "https://shop.example" };
  for (const [i, given] of [{}, form, headers, { ...headers, ...origin }].entries()) {
    assertEquals((await send({ headers: given })).json.value, `${i + 1}`);
  }
  assertProblem(await send({ headers: origin }), "unsupported-media-type");
  assertProblem(await send({ headers: form, body: bytes("{}") }), "unsupported-media-type");
  assertEquals((await api.get("/key/n")).json.value, "4");
});

Deno.test("an increment fails on a non-numeric value, an out-of-range result or a failed condition", async () => {
  const api = new Api();
  await api.put("/key/word", "one");
  assertProblem(await post(api, "/key/word/increment", {}), "not-a-number");
  assertProblem(await post(api, "/key/n/increment", { by: 3, max: 2 }), "out-of-range");
  assertEquals(
    (await post(api, "/key/n/increment", { by: 3, max: 2, beyond: "clamp" })).json.value,
    "2",
  );
  const stale = await post(api, "/key/n/increment", {}, { "if-match": '"1"' });
  assertProblem(stale, "condition-failed");
  assertEquals(stale.json.revision, 4);
  assertEquals((await post(api, "/key/n/increment", {}, { "if-match": '"4"' })).json.value, "3");
});

Deno.test("a malformed increment is rejected before it is proposed", async () => {
  const api = new Api();
  const wrong = [[], null, 1, { by: 0.5 }, { by: "x" }, { by: "9223372036854775808" }, { add: 1 }];
  const more = [{ min: 2, max: 1 }, { beyond: "stop" }, { ttl: 0 }, { ttl: "1" }];
  for (const document of [...wrong, ...more]) {
    assertProblem(await post(api, "/key/n/increment", document), "invalid-body");
    if (typeof document !== "object" || document === null || Array.isArray(document)) continue;
    const then = [{ op: "increment", key: "n", ...document }];
    assertProblem(await post(api, "/txn", { then }), "invalid-body");
  }
  assertEquals(api.node.writes, []);
});

Deno.test("a retried increment is applied once", async () => {
  const api = new Api();
  const key = { "idempotency-key": "k" };
  const first = await post(api, "/key/n/increment", { by: 2 }, key);
  const second = await post(api, "/key/n/increment", { by: 2 }, key);
  assertEquals(second.json, first.json);
  assertEquals(second.headers.get("pontoon-replayed"), "true");
  assertProblem(await post(api, "/key/n/increment", { by: 3 }, key), "idempotency-key-reused");
});

Deno.test("a failed operation rolls back its transaction unless onFailure is continue", async () => {
  const api = new Api();
  await api.put("/key/word", "one");
  const then = [
    { op: "increment", key: "n", by: 2 },
    { op: "append", key: "log", value: "ab" },
    { op: "splice", key: "log", offset: 3, value: "ZA==", encoding: "base64" },
    { op: "put", key: "word", value: "two", only: "absent", previous: true },
    { op: "touch", key: "n", ttl: 10, has: "no-expiry" },
    { op: "increment", key: "word" },
    { op: "delete", key: "n", previous: true },
  ];
  const undone = await post(api, "/txn", { then });
  assertProblem(undone, "not-a-number");
  assertEquals([undone.json.operation, (await api.get("/key/n")).status], [5, 404]);
  const { json } = await post(api, "/txn", { then, onFailure: "continue" });
  const record = (key: string, value: string, revision: number) => ({
    key,
    value,
    revision,
    createRevision: revision,
    contentType: "text/plain; charset=utf-8",
  });
  const { previous, ...deleted } = json.results.pop();
  assertEquals(json.results, [
    { op: "number", value: "2", revision: 3 },
    { op: "length", length: 2, revision: 3 },
    { op: "length", length: 4, revision: 3 },
    { op: "skipped", revision: 1, previous: { revision: 1, record: record("word", "one", 1) } },
    { op: "touch", touched: true, revision: 3 },
    { op: "failed", error: "not-a-number" },
  ]);
  assertEquals(deleted, { op: "delete", deleted: true, revision: 3 });
  assertEquals([previous.revision, previous.record.value], [3, "2"]);
  assertEquals((await api.get("/key/log?raw")).bytes, new TextEncoder().encode("ab\0d"));
});

const parseBody = (document) => parseIncrementBody("k", bytes(JSON.stringify(document)));

Deno.test("an amount is a safe number or a decimal string of 64 bits", () =>
  assertRows((by) => parseBody({ by }).amount, [
    [undefined, 1n],
    [-3, -3n],
    [`${-(2n ** 63n)}`, -(2n ** 63n)],
    ...[1.5, 2 ** 53, "0x1", [1], null, `${2n ** 63n}`]
      .map((by) => [by, rejected("invalid-body", "by: must")]),
  ]));

Deno.test("the bounds of an increment may be equal or one-sided", () =>
  assertRows((document) => {
    const { min, max } = parseBody(document);
    return [min, max];
  }, [
    [{ min: 2, max: 2 }, [2n, 2n]],
    [{ min: 2 }, [2n, undefined]],
    [{ min: 3, max: 2 }, rejected("invalid-body", "min 3 is above max 2")],
    [{ beyond: "stop" }, rejected("invalid-body", "beyond")],
    ...[null, 7, [], { a: 1 }].map((body) => [body, rejected("invalid-body", "JSON object")]),
  ]));

Deno.test("the TTL of an increment includes its bounds, and null removes it", () =>
  assertRows(parseExpiry, [
    [undefined, undefined],
    [null, { kind: "none" }],
    [0.001, { kind: "after", ttlMs: 1 }],
    [TTL_MS_MAX / 1000, { kind: "after", ttlMs: TTL_MS_MAX }],
    ...[0.0009, TTL_MS_MAX / 1000 + 1, "1"].map((ttl) => [ttl, rejected("invalid-body", "ttl")]),
  ]));
