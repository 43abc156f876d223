// Tests a prefix cache against scripted polls: freshness, TTLs, size limits and failed refreshes.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { SeenIndexes } from "../../../src/client/calls/seen_indexes.ts";
import { AgeClock } from "../../../src/client/cache/cache_state.ts";
import { PrefixCache } from "../../../src/client/cache/prefix_cache.ts";
import { CacheRegistry } from "../../../src/client/cache/registry.ts";
import { PontoonError } from "../../../src/client/error.ts";
import type { Entry, ListOptions, ListSelector } from "../../../src/client/types.ts";
import { flush } from "../../support/virtual_clock.ts";
import { callResponse, ManualTimer, observe, sdkError } from "../stubs.ts";
import { VirtualTime } from "../virtual_time.ts";

const STALE = { consistency: "stale" } as const;
/** Accounted size of a `record` with a three-character key. */
const RECORD_SIZE_BYTES = 204;
const ALL = { prefix: "c/" };

function record(key: string, fields: object = {}): Entry {
  return { key, value: "v", revision: 1, createRevision: 1, contentType: "text/plain", ...fields };
}

/** Returns the response to a poll. */
function polled(events: [string, object][] = [], applied: object = { 1: 5 }): string {
  return [...events, ["end", { applied }]]
    .map(([name, data]) => `event: ${name}\nid: polled\ndata: ${JSON.stringify(data)}\n\n`).join(
      "",
    );
}

/**
 * Loads a cache of the prefix `c/`. `script` holds the next responses, the test's clock and the
 * partitions. A key that contains `{far}` is in partition 2, and any other in partition 1.
 */
async function load(keys, options = {}, polls = [], deadlines = new ManualTimer()) {
  const script = { keys, polls, nowMs: 0, seenIndex: 0, ends: 0, partitions: [1] };
  const targets = [];
  const logged = [];
  const ages = new AgeClock(() => script.nowMs, () => 0);
  const routing = {
    partitions: script.partitions,
    partitionOf: (key) => key.includes("{far}") ? 2 : 1,
  };
  const caller = {
    routing,
    seen: new SeenIndexes(routing),
    appliedAt: () => script.seenIndex,
    noteAllApplied() {},
    async call({ route, target }) {
      targets.push(target);
      const step = await (route === "/keys" ? script.keys : script.polls.shift() ?? polled());
      if (step instanceof Error) throw step;
      const page = { keys: step, cursor: null, watchCursor: "scanned", applied: {} };
      return callResponse(route === "/keys" ? page : step);
    },
  };
  const hooks = { log: (level, text) => logged.push(`${level}: ${text}`) };
  const deps = { ages, deadlines, caller, hooks };
  const cache = await PrefixCache.make(deps, "c/", options, () => script.ends++);
  const registry = new CacheRegistry(ages);
  registry.all.add(cache);
  return { cache, registry, script, deadlines, targets, logged, ages };
}

Deno.test("a cached TTL counts down, and the cluster decides about an expired entry", async () => {
  const { cache, script } = await load([record("c/a", { ttlMs: 100 }), record("c/b")]);
  script.nowMs = 99;
  assertEquals(cache.get("c/a", {}), record("c/a", { ttlMs: 1 }));
  assertEquals(cache.get("c/b", {}), record("c/b"));
  script.nowMs = 100;
  assertEquals(cache.get("c/a", {}), undefined);
  assertEquals(cache.list({ prefix: "c/" }, {}), undefined);
});

Deno.test("a cache serves a read up to its staleness bound and the client's index", async () => {
  const { cache, script, deadlines } = await load([record("c/a")]);
  const isServed = (maxStalenessMs?: number) => cache.get("c/a", { maxStalenessMs }) !== undefined;
  Object.assign(script, { nowMs: 40, seenIndex: 5 });
  assertEquals([cache.ageMs, isServed(40), isServed(39)], [40, true, false]);
  await deadlines.ringNext();
  assertEquals([cache.ageMs, isServed(0), cache.refreshIfDue()], [0, true, undefined]);
  script.seenIndex = 6;
  assertEquals([isServed(), cache.list({ prefix: "c/" }, {})], [false, undefined]);
});

Deno.test("a cache returns its own copy of bytes, and no large collection", async () => {
  const bytes = record("c/a", { value: "AQ==", encoding: "base64" });
  const polls = [polled([["put", record("c/c", { long: true })]])];
  const { cache } = await load([bytes, record("c/b", { long: true })], {}, polls);
  const key = new TextEncoder().encode("c/a");
  cache.get<Uint8Array>(key, {})!.value![0] = 9;
  assertEquals([cache.get(key, {})?.value, cache.get(key, {})?.key], [Uint8Array.of(1), key]);
  assertEquals([cache.get("c/b", {}), cache.get("c/c", {})], [undefined, undefined]);
});

Deno.test("a load pauses between polls that read no partition, and then fails", async () => {
  const deadlines = new ManualTimer();
  let nowMs = 0;
  deadlines.sleep = (durationMs) => Promise.resolve(void (nowMs += durationMs));
  let polls = 0;
  const call = () => Promise.resolve(callResponse((polls++, polled([], {}))));
  const caller = {
    call,
    routing: { partitions: [1] },
    seen: new SeenIndexes(),
    partialNodes: new Set(),
  };
  const deps = { ages: new AgeClock(() => nowMs, () => 0), deadlines, caller };
  const error = await PrefixCache.make(deps, "c/", { keep: "read" }, () => {}).catch((e) => e);
  assertEquals([error.code, error.retryable, polls > 1 && polls < 100], ["no-leader", true, true]);
});

Deno.test("polls continue from the last cursor and keep the key order current", async () => {
  const keys = ["c/b", "c/c", "c/d"].map((key) => record(key));
  const { cache, script, deadlines, targets } = await load(keys);
  assertEquals(targets.map((target) => target.split("after=")[1]), [
    undefined,
    "scanned",
  ]);
  const listed = () => cache.list({ prefix: "c/" }, {})!.entries.map(({ key }) => key).join();
  assertEquals(listed(), "c/b,c/c,c/d");
  script.polls.push(polled([["put", record("c/a")], ["progress", record("c/b")]]));
  await deadlines.ringNext();
  assertEquals(listed(), "c/a,c/b,c/c,c/d");
  script.polls.push(polled([["delete", { key: "c/b" }], ["expire", { key: "c/d" }]]));
  await deadlines.ringNext();
  assertEquals(listed(), "c/a,c/c");
});

Deno.test("a cached list honors its bounds and options", async () => {
  const { cache, registry } = await load(["c/a", "c/b", "c/bb", "c/c"].map((key) => record(key)));
  const page = async (selector: ListSelector, options: ListOptions = {}) => {
    const list = registry.list({ prefix: "c/", ...selector }, { ...STALE, ...options }, null!);
    assertEquals(list.watchCursor, "polled");
    const [{ entries, cursor }] = await Array.fromAsync(list.pages());
    return { keys: entries.map(({ key }) => key).join(), cursor, entries };
  };
  assertEquals((await page({ prefix: "c/b" })).keys, "c/b,c/bb");
  assertEquals((await page({ start: "c/b", end: "c/c" })).keys, "c/b,c/bb");
  assertEquals((await page({}, { limit: 4 })).cursor, null);
  assertEquals((await page({}, { keysOnly: true })).entries[0].value, undefined);
  for (const [reverse, rest] of [[false, "c/bb,c/c"], [true, "c/b,c/a"]] as const) {
    const { cursor } = await page({}, { reverse, limit: 2 });
    assertEquals((await page({}, { reverse, cursor: cursor! })).keys, rest);
  }
  assertEquals(cache.list({ prefix: "c" }, {}), undefined);
});

Deno.test("a cache's limits are inclusive", async () => {
  await load([], { intervalMs: 10, maxBytes: 1 });
  await assertRejects(() => load([], { intervalMs: 9 }), RangeError, "intervalMs");
  await assertRejects(() => load([], { maxBytes: 0 }), RangeError, "maxBytes");
  await load([record("c/a")], { maxBytes: RECORD_SIZE_BYTES });
  const tooSmall = () => load([record("c/a")], { maxBytes: RECORD_SIZE_BYTES - 1 }, [new Error()]);
  await assertRejects(tooSmall, PontoonError, "exceeds maxBytes");
});

Deno.test("a read-through cache evicts its oldest entry, and drops a changed entry", async () => {
  const options = { keep: "read", maxBytes: 2 * RECORD_SIZE_BYTES } as const;
  const { cache, ages, script, deadlines, targets } = await load([], options);
  assertEquals(targets, ["/watch?prefix=c%2F&until=now&keysOnly=true"]);
  const keys = ["c/a", "c/b", "c/c", "d/a"];
  for (const key of keys) cache.note(key, () => record(key), 5, ages.now());
  cache.note("c/a", () => record("c/a"), 4, ages.now());
  const held = () => keys.filter((key) => cache.get(key, {}) !== undefined);
  assertEquals([held(), cache.list({ prefix: "c/" }, {})], [["c/b", "c/c"], undefined]);
  script.polls.push(polled([["put", record("c/b")]]));
  await deadlines.ringNext();
  assertEquals(held(), ["c/c"]);
  const full = (await load([])).cache;
  full.note("c/a", () => record("c/a"), 5, ages.now());
  assertEquals(full.size, 0);
});

Deno.test("a reload is retried after a transient error, and replaces the contents", async () => {
  const { cache, script, deadlines, logged } = await load([record("c/a")]);
  script.polls.push(sdkError("history-gone"), sdkError("history-gone"));
  script.keys = sdkError("deadline", { retryable: true });
  await deadlines.ringNext();
  assertEquals(cache.size, 1);
  script.keys = [];
  await deadlines.ringNext();
  assertEquals([cache.size, cache.error], [0, undefined]);
  assertEquals(logged[0], "info: watch history expired; reloading cache");
});

Deno.test("a reload that outlasts the watch history is retried, and the cache stays open", async () => {
  const { cache, script, deadlines } = await load([record("c/a")]);
  script.polls.push(...Array(3).fill(sdkError("history-gone")));
  script.keys = [];
  await deadlines.ringNext();
  assertEquals([cache.get("c/a", {}), cache.error], [record("c/a"), undefined]);
  await deadlines.ringNext();
  assertEquals([cache.get("c/a", {}).revision, cache.error], [0, undefined]);
});

Deno.test("a permanent error of a poll or a reload closes the cache once", async () => {
  const forbidden = sdkError("forbidden");
  for (const failure of [forbidden, sdkError("history-gone")]) {
    const { cache, script, deadlines, logged } = await load([record("c/a")]);
    Object.assign(script, { keys: forbidden, polls: [failure] });
    await deadlines.ringNext();
    assertEquals([cache.size, cache.get("c/a", {}), deadlines.pending.size], [0, undefined, 0]);
    await cache.close();
    assertEquals([cache.error, script.ends], [forbidden, 1]);
    assert(logged.at(-1)!.startsWith("warn: cache closed after an error"));
  }
});

Deno.test("a cache knows that a key is absent only within its prefix", async () => {
  const { cache } = await load([]);
  assertEquals(cache.get("c/a", {}), { key: "c/a", value: null, revision: 0 });
  assertEquals(cache.get("d/a", {}), undefined);
});

Deno.test("a partition that no poll has reached blocks only the reads that need it", async () => {
  const { cache, script } = await load([record("c/{near}a"), record("c/{far}a")]);
  script.partitions.push(2);
  const served = ["c/{near}", "c/{far}", "c/"].map((prefix) => cache.list({ prefix }, {})?.entries);
  assertEquals(served, [[record("c/{near}a")], undefined, undefined]);
  assertEquals(cache.get("c/{far}a", {}), undefined);
});

Deno.test("a cache is as old as the partition that was polled longest ago", async () => {
  using time = new VirtualTime();
  const { cache, script } = await load([], {}, [polled([], { 1: 5, 2: 5 })], time.deadlines);
  script.nowMs = 40;
  await time.advance(1000);
  assertEquals(cache.ageMs, 40);
});

Deno.test("a poll that outgrows maxBytes closes the cache", async () => {
  using time = new VirtualTime();
  const options = { maxBytes: RECORD_SIZE_BYTES };
  const { cache, script } = await load([record("c/a")], options, [], time.deadlines);
  script.polls.push(polled([["put", record("c/b")]]));
  await time.advance(1000);
  assertEquals([cache.error.code, cache.size, time.pendingMs], ["copy-too-large", 0, []]);
});

Deno.test("a read-through cache ignores a record of a partition that no poll has reached", async () => {
  const { cache, ages } = await load([], { keep: "read" });
  cache.note("c/{far}", () => record("c/{far}"), 9, ages.now());
  assertEquals(cache.size, 0);
});

Deno.test("close() waits for the poll in flight, and does not log its failure", async () => {
  using time = new VirtualTime();
  const { cache, script, logged } = await load([], {}, [], time.deadlines);
  const response = Promise.withResolvers();
  script.polls.push(response.promise);
  await time.advance(1000);
  const closing = observe(cache[Symbol.asyncDispose]());
  await flush();
  assertEquals([closing.isDone, script.ends], [false, 1]);
  response.reject(sdkError("aborted"));
  await flush();
  assertEquals([closing.isDone, logged, time.pendingMs], [true, [], []]);
});

Deno.test("a cache that is closed during a reload serves and stores nothing afterwards", async () => {
  using time = new VirtualTime();
  for (const options of [{}, { keep: "read" }]) {
    const { cache, script, ages } = await load([], options, [], time.deadlines);
    const response = Promise.withResolvers();
    script.polls.push(sdkError("history-gone"), response.promise);
    await time.advance(1000);
    const closing = cache.close();
    response.resolve(polled());
    await closing;
    cache.note("c/a", () => record("c/a"), 9, ages.now());
    assertEquals(
      [cache.get("c/a", {}), cache.list(ALL, {}), cache.size],
      [undefined, undefined, 0],
    );
  }
});

Deno.test("in a request scope, the first read after each interval starts a refresh", async () => {
  using time = new VirtualTime({ isRequestScoped: true });
  const { cache, script } = await load([], {}, [], time.deadlines);
  assertEquals(time.pendingMs, []);
  time.nowMs += 1000;
  assertEquals(cache.refreshIfDue(), undefined);
  time.nowMs += 1;
  script.polls.push(polled([["put", record("c/a")]]));
  const refresh = cache.refreshIfDue();
  assertEquals(cache.refreshIfDue(), undefined);
  await refresh;
  assertEquals(cache.get("c/a", {}), record("c/a"));
  await cache.close();
  time.nowMs += 5000;
  assertEquals(cache.refreshIfDue(), undefined);
});

Deno.test("in a request scope, a list goes to the cluster until a due refresh has ended", async () => {
  using time = new VirtualTime({ isRequestScoped: true });
  const { cache } = await load([], {}, [], time.deadlines);
  time.nowMs += 1000;
  assertEquals(cache.list(ALL, {}).entries, []);
  time.nowMs += 1;
  assertEquals([cache.list(ALL, {}), cache.list(ALL, {})], [undefined, undefined]);
  await flush();
  assertEquals(cache.list(ALL, {}).entries, []);
});

Deno.test("a read waits a second for its refresh, which then cannot undo a later one", async () => {
  using time = new VirtualTime({ isRequestScoped: true });
  const { cache, script } = await load([], {}, [], time.deadlines);
  const slow = Promise.withResolvers();
  const put = (value) => polled([["put", record("c/a", { value })]]);
  script.polls.push(slow.promise, put("new").replaceAll("id: polled", "id: later"));
  time.nowMs += 1001;
  const wait = observe(cache.refreshIfDue());
  await time.advance(999);
  assertEquals(wait.isDone, false);
  await time.advance(2);
  assertEquals(wait.isDone, true);
  await cache.refreshIfDue();
  slow.resolve(put("old"));
  await flush();
  assertEquals(cache.get("c/a", {}).value, "new");
});
