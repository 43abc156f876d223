// Tests the transactions and the arithmetic of fixed and sliding rate limits.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { rateLimit, type RateLimitOptions } from "../../../src/client/coordination/rate_limit.ts";
import { VirtualTime } from "../virtual_time.ts";
import { scripted } from "./support.ts";

/** Checks a rate limit, given the new count if the increment succeeded, and the entry read. */
function check(options: Partial<RateLimitOptions>, count?: number, entry?: object) {
  const increment = count === undefined ? { op: "failed" } : { op: "number", value: `${count}` };
  const kv = { txn: () => ({ results: [increment, { op: "touch" }, { op: "get", entry }] }) };
  return rateLimit(kv as never, "login", { limit: 5, windowMs: 1000, ...options });
}

Deno.test("a fixed window reports the remaining hits and the time until it ends", async () => {
  assertEquals(await check({}, 2), { allowed: true, remaining: 3, retryAfterMs: 0 });
  const rejected = await check({ cost: 3 }, undefined, { value: "4", ttlMs: 70 });
  assertEquals(rejected, { allowed: false, remaining: 1, retryAfterMs: 70 });
  assertEquals(await check({}), { allowed: false, remaining: 0, retryAfterMs: 1000 });
  assert((await check({ limit: 1, windowMs: 1 }, 1)).allowed);
  for (const options of [{ limit: 0 }, { cost: 1.5 }, { windowMs: -1 }]) {
    await assertRejects(() => check(options), RangeError, Object.keys(options)[0]);
  }
});

/** Returns a client with counters that never expire. */
function createCounters() {
  const counts = new Map();
  const run = ({ op, key, by, max = Infinity }) => {
    const count = counts.get(key);
    if (op === "get") return { op, entry: count === undefined ? null : { value: `${count}` } };
    if (op !== "increment" || (count ?? 0) + by > max) return { op: "failed" };
    counts.set(key, (count ?? 0) + by);
    return { op: "number", value: `${counts.get(key)}` };
  };
  return { txn: ({ then }) => Promise.resolve({ results: then.map(run) }) };
}

Deno.test("a sliding window allows exactly its limit, and weights the previous window", async () => {
  using time = new VirtualTime();
  const kv = createCounters();
  const hit = async (cost) => {
    const options = { limit: 8, windowMs: 1000, window: "sliding", cost };
    return Object.values(await rateLimit(kv, "a", options));
  };
  time.nowMs = 6000;
  assertEquals([await hit(8), await hit(1)], [[true, 0, 0], [false, 0, 1126]]);
  time.nowMs = 7750;
  assertEquals([await hit(7), await hit(6)], [[false, 6, 126], [true, 0, 0]]);
});

Deno.test("a hit that comes after the delay of a sliding window is allowed", async () => {
  using time = new VirtualTime();
  for (const [limit, cost] of [[1, 1], [2, 1], [7, 3], [7, 7], [50, 1]]) {
    const kv = createCounters();
    const hit = () => rateLimit(kv, "a", { limit, cost, windowMs: 997, window: "sliding" });
    for (let i = 0; i < 200; i++, time.nowMs += i % 13) {
      const { allowed, retryAfterMs } = await hit();
      time.nowMs += retryAfterMs;
      assert(allowed || (await hit()).allowed, `limit ${limit}, cost ${cost}, hit ${i}`);
    }
  }
});

Deno.test("clients that obey a sliding window get its rate, however many they are", async () => {
  using time = new VirtualTime();
  for (const clientCount of [5, 50]) {
    const kv = createCounters();
    const wakesMs = Array(clientCount).fill(time.nowMs);
    let allowedCount = 0;
    for (const endMs = time.nowMs + 10_000; (time.nowMs = Math.min(...wakesMs)) < endMs;) {
      const result = await rateLimit(kv, "a", { limit: 5, windowMs: 1000, window: "sliding" });
      wakesMs[wakesMs.indexOf(time.nowMs)] += result.retryAfterMs;
      if (result.allowed) allowedCount++;
    }
    assert(allowedCount >= 40 && allowedCount <= 55, `${allowedCount} hits were allowed`);
  }
});

Deno.test("a response without results denies the hit for a whole window", async () => {
  const result = await rateLimit({ txn: scripted({ results: [] }) }, "a", {
    limit: 5,
    windowMs: 70,
  });
  assertEquals(result, { allowed: false, remaining: 0, retryAfterMs: 70 });
});

Deno.test("a counter that a replayed result omits is read again, or else counts as used up", async () => {
  using time = new VirtualTime();
  time.nowMs = 7500;
  const rows = [
    ["fixed", { op: "failed" }, { value: "4", ttlMs: 70 }, [false, 1, 70]],
    ["fixed", { op: "failed" }, undefined, [false, 0, 1000]],
    ["sliding", { op: "number", value: "3" }, { value: "2" }, [true, 1, 0]],
    ["sliding", { op: "number", value: "3" }, { value: "6" }, [false, 1, 168]],
    ["sliding", { op: "number", value: "3" }, undefined, [false, 1, 101]],
  ];
  for (const [window, increment, entry, expected] of rows) {
    const omitted = { op: "get", revision: 9 };
    const kv = {
      txn: () => Promise.resolve({ results: [increment, { op: "touch" }, omitted, omitted] }),
      get: () => entry ? Promise.resolve(entry) : Promise.reject(new Error("unavailable")),
    };
    const result = await rateLimit(kv, "a", { limit: 5, windowMs: 1000, cost: 2, window });
    assertEquals(Object.values(result), expected);
  }
});
