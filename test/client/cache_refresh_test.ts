// Checks a prefix cache against scripted polls: freshness, TTLs, size limits and failed refreshes.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { AgeClock, CacheState } from "../../src/client/cache/cache_state.ts";
import { PrefixCache } from "../../src/client/cache/prefix_cache.ts";
import { CacheRegistry } from "../../src/client/cache/registry.ts";
import type { CallRequest } from "../../src/client/calls/call.ts";
import { PontoonError } from "../../src/client/error.ts";
import type { CacheOptions, Entry, ListOptions, ListSelector } from "../../src/client/types.ts";
import { callResponse, ManualTimer, routed, sdkError } from "./stubs.ts";

const STALE = { consistency: "stale" } as const;
/** Accounted size of a `record` with a three-character key. */
const RECORD_SIZE_BYTES = 204;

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

/** Loads a cache of the prefix `c/`. `script` holds the next responses and the test's clock. */
async function load(keys: Entry[], options: CacheOptions = {}, polls: (string | Error)[] = []) {
  const script = { keys: keys as Entry[] | Error, polls, nowMs: 0, seenIndex: 0, ends: 0 };
  const targets: string[] = [];
  const logged: string[] = [];
  const deadlines = new ManualTimer();
  const ages = new AgeClock(() => script.nowMs, () => 0);
  const caller = {
    routing: routed().routing,
    appliedAt: () => script.seenIndex,
    noteAllApplied() {},
    call({ route, target }: CallRequest) {
      targets.push(target);
      const step = route === "/keys" ? script.keys : script.polls.shift() ?? polled();
      if (step instanceof Error) return Promise.reject(step);
      const page = { keys: step, cursor: null, watchCursor: "scanned", applied: {} };
      return Promise.resolve(callResponse(route === "/keys" ? page : step));
    },
  };
  const hooks = { log: (level: string, text: string) => logged.push(`${level}: ${text}`) };
  const deps = { ages, deadlines, caller, hooks } as never;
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

Deno.test("polls continue from the last cursor and keep the key order current", async () => {
  const leaderless = [polled([], {})];
  const keys = ["c/b", "c/c", "c/d"].map((key) => record(key));
  const { cache, script, deadlines, targets } = await load(keys, {}, leaderless);
  assertEquals(targets.map((target) => target.split("after=")[1]), [
    undefined,
    "scanned",
    "polled",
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
  const overlaps = ["", "c/", "c/x", "d"].map((prefix) => cache.overlaps({ prefix }));
  assertEquals(overlaps, [true, true, true, false]);
  assertEquals(cache.list({ prefix: "c" }, {}), undefined);
});

Deno.test("with strict, a misspelled option is rejected although a cache could answer", async () => {
  const { registry } = await load([record("c/a")]);
  const options = { ...STALE, strict: true, maxStalenesMs: 0 };
  await assertRejects(
    () => registry.get("c/a", options, null!, null!),
    TypeError,
    "maxStalenessMs",
  );
  assertThrows(() => registry.list({ prefix: "c/" }, options, null!), TypeError, "maxStalenessMs");
  await assertRejects(() => load([], { strict: true, maxByte: 1 } as never), TypeError, "maxBytes");
});

Deno.test("a cache's limits are inclusive", async () => {
  await load([], { intervalMs: 10, maxBytes: 1 });
  await assertRejects(() => load([], { intervalMs: 9 }), RangeError, "intervalMs");
  await assertRejects(() => load([], { maxBytes: 0 }), RangeError, "maxBytes");
  await load([record("c/a")], { maxBytes: RECORD_SIZE_BYTES });
  const tooSmall = () => load([record("c/a")], { maxBytes: RECORD_SIZE_BYTES - 1 }, [new Error()]);
  await assertRejects(tooSmall, PontoonError, "exceeds maxBytes");
});

Deno.test("the accounted size follows overwrites and deletes", () => {
  const state = new CacheState();
  const since = { monotonicMs: 0, wallMs: 0 };
  state.set("c/a", record("c/a"), since);
  state.set("c/b", record("c/b"), since);
  state.set("c/a", record("c/a", { value: new Uint8Array(11) }), since);
  state.delete("c/b");
  state.delete("c/missing");
  assertEquals(state.sizeBytes, RECORD_SIZE_BYTES + 10);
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

Deno.test("failed polls back off up to 30 s, and a success restores the interval", async () => {
  const { cache, script, deadlines, logged } = await load([], { intervalMs: 5000 });
  script.polls.push(sdkError("deadline", { retryable: true }), new Error("odd"), "truncated");
  for (let i = 0; i < 4; i++) await deadlines.ringNext();
  assertEquals(deadlines.sleeps, [5000, 10_000, 20_000, 30_000, 5000]);
  assertEquals(logged, new Array(3).fill("info: failed to refresh cache"));
  assertEquals(cache.error, undefined);
});

Deno.test("a reload is retried after a transient error, and replaces the contents", async () => {
  const { cache, script, deadlines, logged } = await load([record("c/a")]);
  script.polls.push(sdkError("history-gone"), sdkError("history-gone"));
  script.keys = sdkError("deadline", { retryable: true });
  await deadlines.ringNext();
  assertEquals(cache.size, 1);
  script.keys = [];
  await deadlines.ringNext();
  assertEquals([cache.size, cache.error, deadlines.sleeps], [0, undefined, [1000, 2000, 1000]]);
  assertEquals(logged[0], "info: watch history expired; reloading cache");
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

Deno.test("close() stops a cache without another poll or a log line", async () => {
  const { cache, script, targets, logged } = await load([]);
  await cache.close();
  assertEquals([targets.length, logged, script.ends, cache.error], [2, [], 1, undefined]);
});
