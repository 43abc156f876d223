// Checks the SDK's conversions at their limits, and the requests for collections and ranges.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { AtomicOperation } from "../../src/client/atomic.ts";
import type { CallRequest } from "../../src/client/calls/call.ts";
import { clearRange } from "../../src/client/clear.ts";
import { bytesOfLatin1, latin1OfBytes } from "../../src/client/encoding/base64.ts";
import { addItems, readItemPages } from "../../src/client/encoding/items.ts";
import { latin1OfKey } from "../../src/client/encoding/key.ts";
import {
  decodeDeleteResult,
  decodeEntry,
  decodeRawEntries,
  decodeTouchResult,
  recordTexts,
  ttlSeconds,
} from "../../src/client/encoding/records.ts";
import { encodeJson } from "../../src/client/encoding/strict_json.ts";
import { PontoonError } from "../../src/client/error.ts";
import { PagedList } from "../../src/client/list.ts";
import { checkOptions, OPTIONS } from "../../src/client/option_names.ts";
import { runTxn } from "../../src/client/run_txn.ts";
import type { TxnDocument } from "../../src/client/txn.ts";
import { FakeCluster } from "./fake_cluster.ts";
import { callResponse } from "./stubs.ts";

/** Returns a caller that gives `responses` in order. A key's partition is its length. */
function scripted(...responses: ReturnType<typeof callResponse>[]) {
  const sent: CallRequest[] = [];
  const applied: object[] = [];
  const call = (request: CallRequest) => {
    sent.push(request);
    return Promise.resolve(responses.shift());
  };
  const caller = {
    routing: { partitions: [1, 2, 3], partitionOf: (key: string) => key.length },
    call,
    execute: (make: () => CallRequest) => call(make()),
    runRounds: (send: () => unknown) => send(),
    noteAllApplied: (indexes: object) => applied.push(indexes),
  } as never;
  return { caller, sent, applied };
}

Deno.test("keys, TTLs and page sizes are accepted up to their limits", () => {
  assertEquals(latin1OfKey("é".repeat(2048)).length, 4096);
  assertThrows(() => latin1OfKey(`${"é".repeat(2048)}x`), TypeError, "4097 bytes");
  assertEquals([0.5, 3_162_240_000_000].map(ttlSeconds), [0.001, 3_162_240_000]);
  for (const ms of [0.4, 3_162_240_000_001]) assertThrows(() => ttlSeconds(ms), RangeError);
  const list = (options: object) => new PagedList(scripted().caller, {}, options);
  for (const options of [{ pageSize: 1 }, { pageSize: 10_000 }, { limit: 0 }]) list(options);
  for (const options of [{ pageSize: 0 }, { pageSize: 10_001 }, { pageSize: 1.5 }, { limit: -1 }]) {
    assertThrows(() => list(options), RangeError);
  }
  for (const length of [8192, 8193, 300_000]) {
    const text = "\xff".repeat(length);
    assertEquals(latin1OfBytes(bytesOfLatin1(text)) === text, true);
  }
});

Deno.test("an entry has ttlMs and long only if its record has them", () => {
  const plain = { key: "k", value: 1, revision: 2, createRevision: 1, contentType: "" };
  for (const fields of [{}, { ttlMs: 5 }, { long: true }, { ttlMs: 5, long: true }] as const) {
    assertEquals(decodeEntry({ ...plain, ...fields }), { ...plain, ...fields });
  }
  assertEquals([decodeRawEntries("{}"), recordTexts("{}")], [[], []]);
  const results = '{"results":[{},{"record":1},{"previous":{"record":2}}]}';
  assertEquals(recordTexts(results), [undefined, "1", "2"]);
});

Deno.test("a delete and a touch distinguish success, a missing key and a conflict", () => {
  const responses = [200, 404, 412].map((status) => callResponse({ revision: 7 }, status));
  const expected = (name: string) => [
    { ok: true, [name]: true, revision: 7 },
    { ok: true, [name]: false, revision: 0 },
    { ok: false, revision: 7 },
  ];
  assertEquals<unknown>(responses.map(decodeDeleteResult), expected("deleted"));
  assertEquals<unknown>(responses.map(decodeTouchResult), expected("found"));
});

Deno.test("a strict encoding names the part that JSON would lose", () => {
  class Hidden {
    get secret() {
      return 1;
    }
  }
  const lossy = [
    [{ a: [0, NaN] }, 'NaN at "a.1"'],
    [[() => {}], 'a function at "0"'],
    [{ a: Symbol("s") }, 'Symbol(s) at "a"'],
    [new Hidden(), "an instance of Hidden:"],
    [Object.assign(new Error(), { code: 1 }), "an instance of Error:"],
  ] as const;
  for (const [value, part] of lossy) assertThrows(() => encodeJson(value, true), TypeError, part);
  const kept = [Object(1), null, new (class {})(), Object.assign(new Hidden(), { a: 1 })];
  assertEquals(encodeJson(kept, true), '[1,null,{},{"a":1}]');
  assertEquals(encodeJson(new Float32Array(0)), "{}");
});

Deno.test("a misspelling is one edit away from a name of at least five letters", () => {
  const check = (name: string) => checkOptions({ [name]: 1 }, OPTIONS.list, true);
  for (const name of ["limt", "limmit", "lemit", "liimt", "LIMIT", "page_size", "maxstaleness"]) {
    assertThrows(() => check(name), TypeError, "it is called");
  }
  for (const name of ["jsons", "lemet", "ttlMs"]) check(name);
  checkOptions({ prefix: undefined }, OPTIONS.list, true);
});

Deno.test("the strict of a client applies to each of its methods", async () => {
  await using kv = await new FakeCluster(1).connect({ strict: true });
  const typo = (name: string) => ({ [name]: 1 }) as never;
  const calls: (() => unknown)[] = [
    () => kv.get("k", typo("consistncy")),
    () => kv.getMany(["k"], typo("consistncy")),
    () => kv.count("k", typo("consistncy")),
    () => kv.list("k", typo("revers")),
    () => kv.items("k", typo("pageSiz")).next(),
    () => kv.addItems("k", [], typo("ifRevison")),
    () => kv.set("k", 1, typo("ifRevison")),
    () => kv.delete("k", typo("ifRevison")),
    () => kv.touch("k", 1, typo("ifRevison")),
    () => kv.increment("k", 1, typo("ifRevison")),
    () => kv.txn({}, typo("ifRevision")),
    () => kv.batch([], typo("ifRevision")),
    () => kv.clear("k", typo("limit")),
    () => kv.changes({ key: "k" }, typo("cursor")),
    () => kv.watch({ key: "k" }, typo("cursor")),
    () => kv.cache("k", typo("maxByte")),
    () => kv.lease("k", typo("ttlM")),
    () => kv.tryLock("k", typo("ttlM")),
    () => kv.queue("k", typo("maxAttempt")),
    () => kv.rateLimit("k", typo("windowM")),
    () => kv.admin.view(typo("timeoutM")),
  ];
  for (const call of calls) {
    await assertRejects(async () => await call(), TypeError, "Unknown option", String(call));
  }
  await assertRejects(() => kv.cache({} as never), TypeError, "without a prefix");
  await kv.close();
  await assertRejects(() => kv.cache("k"), PontoonError, "closed");
  assertThrows(() => kv.watch({ key: "k" }), PontoonError, "closed");
});

Deno.test("items() follows its cursor, and ends or fails if the key has changed", async () => {
  const page = (next: string | null) => callResponse({ value: [next], next });
  const read = ({ caller }: ReturnType<typeof scripted>) =>
    Array.fromAsync(readItemPages(caller, "k", { pageSize: 2, after: "a" }), ({ next }) => next);
  const whole = scripted(page("b"), page(null));
  assertEquals(await read(whole), ["b", null]);
  const targets = whole.sent.map(({ target }) => target);
  assertEquals(targets, ["/key/k?limit=2&after=a", "/key/k?limit=2&after=b"]);
  assertEquals(await read(scripted(callResponse({}, 404))), []);
  const changed = scripted(page("b"), callResponse({}, 412));
  await assertRejects(() => read(changed), PontoonError, "the list changed");
});

Deno.test("addItems() sends text and bytes as they are, and other values as JSON", async () => {
  const bytes = Uint8Array.of(1);
  for (const [items, body] of [["[1]", "[1]"], [[1], "[1]"], [bytes, bytes]]) {
    const { caller, sent } = scripted(callResponse({ revision: 3 }, 201));
    await addItems(caller, "k", items, { contentType: "t", ifRevision: 0, ttlMs: 1500 });
    assertEquals<unknown>([sent[0].target, sent[0].body], ["/key/k/items?ttl=1.5", body]);
    assertEquals(sent[0].headers, { "content-type": "t", "if-none-match": "*" });
  }
});

Deno.test("clear() needs a bound, and records the indexes at which the keys were gone", async () => {
  const { caller, applied } = scripted(callResponse({ deletedCount: 2, applied: { 1: 9 } }));
  await assertRejects(() => clearRange(caller, {}, {}), TypeError, "Cannot clear");
  assertEquals([await clearRange(caller, "", {}), applied], [{ deletedCount: 2 }, [{ 1: 9 }]]);
});

Deno.test("a transaction's request lists its partitions and is deduplicated only if it writes", async () => {
  const get = { op: "get", key: "a" } as const;
  const remove = { op: "delete", key: "bb" } as const;
  const cases: [TxnDocument, unknown[]][] = [
    [{ then: [get] }, ["read", 1, undefined, undefined]],
    [{ then: [remove], else: [get] }, ["session", 2, [2, 1], true]],
    [{ if: [{ key: "a", exists: true }], else: [remove] }, ["session", 1, [1, 2], false]],
    [{ if: [{ start: "bb", end: "c", others: false }] }, ["read", 2, [2, 1, 3], false]],
    [{ if: [{ start: "{t}a", end: "{t}b", others: false }] }, ["read", 4, undefined, undefined]],
    [{ then: [{ ...remove, key: "" }] }, ["keyed", undefined, undefined, undefined]],
  ];
  for (const [document, expected] of cases) {
    const { caller, sent, applied } = scripted(callResponse({ results: [], applied: { 1: 9 } }));
    await runTxn(caller, document);
    const [{ kind, partition, partitions, isSeparate, headers }] = sent;
    assertEquals([kind, partition, partitions, isSeparate], expected);
    assertEquals(["idempotency-key" in headers!, applied], [kind === "keyed", [{ 1: 9 }]]);
  }
});

Deno.test("atomic() attaches leases, and reports a deleted key as absent", async () => {
  const lease = { id: 4 };
  const results = [{ op: "put", revision: 9 }, { op: "delete", revision: 9 }];
  let sent: TxnDocument = {};
  const atomic = new AtomicOperation((document) => {
    sent = document;
    return Promise.resolve({ succeeded: true, revision: 9, results } as never);
  }, true);
  assertThrows(() => atomic.set("k", 1, { lease, ttlMs: 1 }), TypeError, "both lease and ttlMs");
  assertThrows(() => atomic.increment("k", 1, { lease, ttlMs: 1 }), TypeError, "both lease");
  const result = await atomic.set("a", 1, { lease }).delete("b").increment("c", 1, { lease })
    .commit();
  assertEquals(sent.then!.map((one) => (one as { lease?: number }).lease), [4, undefined, 4]);
  assertEquals(result.ok && result.results, [{ key: "a", revision: 9 }, { key: "b", revision: 0 }]);
});

Deno.test("a list skips empty pages, except for the last, and asks only for what is left", async () => {
  const page = (keys: string[], cursor: string | null) =>
    callResponse({ keys: keys.map((key) => ({ key })), cursor, applied: {} });
  const { caller, sent } = scripted(page(["a", "b"], "1"), page([], "2"), page([], null));
  const pages = await Array.fromAsync(new PagedList(caller, {}, { limit: 3, pageSize: 2 }).pages());
  assertEquals(pages.map(({ cursor }) => cursor), ["1", null]);
  assertEquals(await Array.fromAsync(new PagedList(caller, {}, { limit: 0 })), []);
  assertEquals(sent.map(({ target }) => target), [
    "/keys?limit=2",
    "/keys?limit=1&cursor=1",
    "/keys?limit=1&cursor=2",
  ]);
});
