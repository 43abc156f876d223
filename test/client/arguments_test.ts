// Checks that invalid arguments are rejected before any request is sent.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { connect, type Kv } from "../../src/client/mod.ts";
import { FakeCluster } from "./fake_cluster.ts";

// deno-lint-ignore no-explicit-any
const wrong = (options: unknown) => options as any;

const CALLS: Readonly<Record<string, (kv: Kv) => Promise<unknown>>> = {
  set: (kv) => kv.set("a", 1, wrong({ ttl: 5 })),
  touch: (kv) => kv.touch("a", 5, wrong({ ifMatch: 5 })),
  increment: (kv) => kv.increment("a", 1, wrong({ expireIn: 5 })),
  batch: (kv) => kv.batch([wrong({ op: "put", key: "a", value: 1, ttl: 5 })]),
  get: (kv) => kv.get("a", wrong({ maxStaleness: 5 })),
  count: (kv) => kv.count({}, wrong({ timeout: 5 })),
  lock: (kv) => kv.lock("a", wrong({ ttl: 5 })),
  lease: (kv) => kv.lease("a", wrong({ ttl: 5 })),
};

for (const [name, call] of Object.entries(CALLS)) {
  Deno.test(`${name}() rejects an option name from another store or the HTTP API`, async () => {
    const cluster = new FakeCluster();
    await using kv = await cluster.connect();
    await assertRejects(() => call(kv), TypeError, "it is called");
    assertEquals(cluster.seen, []);
  });
}

Deno.test("atomic().set() and connect() reject misnamed options but allow other unknown options", async () => {
  const cluster = new FakeCluster();
  await assertRejects(() => cluster.connect(wrong({ timeout: 5 })), TypeError, "timeoutMs");
  await using kv = await cluster.connect(wrong({ region: "eu" }));
  assertThrows(() => kv.atomic().set("a", 1, wrong({ ttl: 5 })), TypeError, "ttlMs");
  assertEquals((await kv.set("a", 1, wrong({ traceId: "x" }))).ok, true);
});

Deno.test("a string selector is a prefix, and a selector with only unknown fields is rejected", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  await kv.batch(["a1", "a2", "b1"].map((key) => ({ op: "put", key, value: key })));
  const keys: unknown[] = [];
  for await (const { key } of kv.list("a")) keys.push(key);
  assertEquals(keys, ["a1", "a2"]);
  assertEquals([await kv.count("b"), await kv.count()], [1, 3]);
  assertThrows(() => kv.list(wrong({ prefx: "a" })), TypeError, "got prefx");
  await assertRejects(() => kv.clear(wrong({ prefx: "a" })), TypeError, "specify prefix");
  assertEquals((await kv.clear("a")).deletedCount, 2);
});

Deno.test("arguments of the wrong type throw a TypeError that names the problem", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  const rejected: [() => Promise<unknown>, string][] = [
    [() => kv.lock(wrong(undefined)), "name"],
    [() => kv.tryLock(wrong(null)), "name"],
    [() => kv.rateLimit(wrong(undefined), { limit: 1, windowMs: 1 }), "name"],
    [() => kv.batch([wrong({ op: "set", key: "a", value: 1 })]), 'got "set"'],
    [() => kv.cache(wrong({})), "{prefix:"],
    [() => kv.changes(wrong("a")), "{prefix:"],
    [() => connect(wrong(undefined)), "no address"],
  ];
  for (const [call, words] of rejected) await assertRejects(call, TypeError, words);
  assertEquals(cluster.seen, []);
  await using copy = await kv.cache("a");
  assertEquals(copy.size, 0);
});

Deno.test("a rejected or aborted watch does not count against maxWatches", async () => {
  const cluster = new FakeCluster();
  const kv = await cluster.connect({ maxWatches: 1 });
  assertThrows(() => kv.watch(wrong("a")), TypeError, "{prefix:");
  assertThrows(() => kv.watch({ key: "" }), TypeError);
  const watch = kv.watch({ prefix: "a" }, { signal: AbortSignal.abort() });
  assertEquals((await watch.next()).done, true);
  await kv.watch({ prefix: "a" }).return();
  await kv.close();
});

Deno.test("lock() distinguishes a held lock from an unresponsive cluster", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  const first = await kv.tryLock("job");
  assertEquals(await kv.tryLock("job"), undefined);
  const reported = await kv.lock("job", { timeoutMs: 30 }).catch((error) => error);
  assertEquals([reported.code, reported.outcome, reported.retryable], ["locked", "none", true]);
  // Existing callers depend on this error type and name.
  assertEquals([reported instanceof DOMException, reported.name], [true, "TimeoutError"]);
  await first!.release();
  await (await kv.tryLock("job"))!.release();
  cluster.fate = () => "before";
  const lost = await kv.lock("job", { timeoutMs: 30 }).catch((error) => error);
  assertEquals(lost.code, "deadline");
});

Deno.test("with strict, every method rejects a misspelled option, and a write rejects one that it cannot honor", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ strict: true });
  const calls: (() => unknown)[] = [
    () => cluster.connect(wrong({ maxInflight: 1, strict: true })),
    () => kv.set("a", 1, wrong({ ifRevison: 1 })),
    () => kv.set("a", 1, wrong({ ttl_ms: 1 })),
    () => kv.set("a", 1, wrong({ expirationTtl: 60 })),
    () => kv.set("a", 1, wrong({ only: "absent" })),
    () => kv.get("a", wrong({ consistancy: "stale" })),
    () => kv.delete("a", wrong({ ifrevision: 1 })),
    () => kv.increment("a", 1, wrong({ intial: 1 })),
    () => kv.atomic().set("a", 1, wrong({ only: "absent" })),
    () => kv.atomic().increment("a", 1, wrong({ ttl: 1 })),
    () => wrong(kv.atomic()).delete("a", { ifRevison: 1 }),
    () => kv.atomic().set("a", 1).commit(wrong({ ttlMs: 1 })),
    () => kv.batch([{ op: "put", key: "a", value: 1 }], wrong({ ttlMs: 1 })),
    () => kv.list("a", wrong({ limti: 1 })),
    () => kv.clear(wrong({ start: "a", prefx: "b" })),
    () => kv.clear("a", wrong({ limit: 1 })),
    () => kv.items("a", wrong({ pagesize: 1 })).next(),
    () => kv.watch({ prefix: "a" }, wrong({ cursor: "c" })),
    () => kv.changes({ prefix: "a" }, wrong({ timeout: 1 })),
    () => kv.cache("a", wrong({ interval: 100 })),
    () => kv.queue("a", wrong({ visibility: 1 })),
    () => kv.rateLimit("a", wrong({ limit: 1, windowMs: 1, Cost: 2 })),
    () => kv.get("a", wrong({ limit: 1 })),
    () => kv.list("a", wrong({ prefix: "a" })),
    () => kv.set("a", 1, wrong({ contentTyp: "a/b" })),
    () => kv.list(wrong({ prefix: "a", limit: 1 })),
    () => kv.count("a", wrong({ limit: 1 })),
    () => kv.watch(wrong({ prefix: "a", after: "c" })),
    () => kv.cache(wrong({ prefix: "a", start: "b" })),
    () => kv.lock("a", wrong({ idempotencyKey: "k" })),
    () => kv.atomic().set("a", 1, wrong({ idempotencyKey: "k" })),
    () => kv.set("a", 1, wrong({ idempotencyKey: "k", idempotencyTtlMs: 1 })),
    () => kv.queue("a").tryReceive(wrong({ idempotencyKey: "k" })),
    () => kv.admin.view(wrong({ singal: null })),
  ];
  for (const call of calls) {
    await assertRejects(async () => await call(), TypeError, "Unknown option", String(call));
  }
  assertEquals(cluster.seen, []);
});

Deno.test("with strict, the options of a transaction or a list can be passed to other methods", async () => {
  await using kv = await new FakeCluster().connect({ strict: true, hooks: { log() {} } });
  const shared = wrong({ timeoutMs: 5000, idempotencyKey: "k", snapshot: true });
  await kv.set("a", "v", shared);
  await kv.batch([{ op: "put", key: "b", value: 1 }], shared);
  assertEquals((await kv.get("a", shared)).value, "v");
  await kv.delete("a", shared);
  assertEquals((await kv.get("a")).value, null);
});

Deno.test("an unknown value of reads is rejected", async () => {
  await using kv = await new FakeCluster().connect();
  await assertRejects(() => kv.transact(() => {}, { reads: "near" }), TypeError, '"local"');
});

Deno.test("a misspelled option is rejected although a cache could answer", async () => {
  await using kv = await new FakeCluster().connect();
  await using _cache = await kv.cache("a");
  const options = wrong({ consistency: "stale", maxStalenesMs: 0 });
  await assertRejects(() => kv.get("a", options), TypeError, "maxStalenessMs");
  assertThrows(() => kv.list("a", options), TypeError, "maxStalenessMs");
});

Deno.test("a field that cannot change the result warns once", async () => {
  const warnings = [];
  const log = (level, _, { error }) => level === "warn" && warnings.push(error);
  await using kv = await new FakeCluster().connect({ hooks: { log } });
  for (let i = 0; i < 2; i++) {
    await kv.set("a", 1, wrong({ unset: undefined }));
    await Array.fromAsync(kv.list(wrong({ prefix: "a", pageSize: 1 })));
    await kv.atomic().delete("a", wrong({ ttlMs: 1 })).commit();
    await kv.batch([wrong({ op: "get", key: "a", requestId: 7 })], { strict: true });
    const query = wrong({ prefix: "a", limit: 1 });
    await Array.fromAsync(kv.list(query, query));
  }
  assertEquals(warnings, [
    'Unknown option "pageSize": it belongs in the options, after the selector',
    'Unknown option "ttlMs": this method takes ifRevision',
    'Unknown option "requestId": this method takes op, key, json',
  ]);
});

Deno.test("one object can be several arguments, and carry the caller's own fields", async () => {
  await using kv = await new FakeCluster().connect({ region: "eu", hooks: { log() {} } });
  const shared = { timeoutMs: 5000, ttlMs: 60_000, traceId: "7", start: 1, logger: console };
  for (const key of ["a1", "a2", "a3", "b"]) await kv.set(key, 1, shared);
  await kv.atomic().increment("b", 1, shared).commit();
  assertEquals((await kv.get("b", shared)).value, 2);
  await kv.delete("b", shared);
  const query = { prefix: "a", limit: 2, traceId: "7" };
  assertEquals((await Array.fromAsync(kv.list(query, query))).map(({ key }) => key), ["a1", "a2"]);
  assertEquals(await kv.count(query, query), 3);
  await kv.watch(query, query).return();
  await assertRejects(() => kv.clear(query, query), TypeError, "limit");
  const range = { prefix: "a", timeoutMs: 5000 };
  assertEquals((await kv.clear(range, range)).deletedCount, 3);
});

Deno.test("the strict of a call overrides that of its client", async () => {
  for (const strict of [false, true]) {
    await using kv = await new FakeCluster().connect({ strict, hooks: { log() {} } });
    const value = [Uint8Array.of(1)];
    await kv.set("a", value, wrong({ limit: 1, strict: false }));
    await assertRejects(() => kv.set("a", value, { strict: true }), TypeError, "would lose");
    await assertRejects(() => kv.get("a", wrong({ limit: 1, strict: true })), TypeError, "limit");
  }
});
