// Checks the coordination recipes: renewals, wait queues, elections, work queues and rate limits.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import type { CallRequest } from "../../src/client/calls/call.ts";
import { checkedTtlMs, KeepAlive } from "../../src/client/coordination/keep_alive.ts";
import { leaseRenewalTarget } from "../../src/client/coordination/key_lease.ts";
import { acquire, leaders, tryLock } from "../../src/client/coordination/lock.ts";
import { waitForTurn, type WaitResult } from "../../src/client/coordination/lock_wait.ts";
import { Queue } from "../../src/client/coordination/queue.ts";
import { rateLimit, type RateLimitOptions } from "../../src/client/coordination/rate_limit.ts";
import { enqueue, waitUntilHead } from "../../src/client/coordination/wait_queue.ts";
import { PontoonError } from "../../src/client/error.ts";
import type { TxnDocument } from "../../src/client/txn.ts";
import type { CallOptions } from "../../src/client/types.ts";
import { FakeCluster } from "./fake_cluster.ts";
import { callResponse, observe, sdkError, settle, untilAborted } from "./stubs.ts";

const DAY_MS = 86_400_000;
const PATIENT = { timeoutMs: 30_000, attemptTimeoutMs: 30_000 };
const NEVER = new AbortController().signal;

/** Returns a function that returns or throws each of `steps` in turn, and then never settles. */
function scripted<T>(...steps: (T | Error)[]): () => Promise<T> {
  return () => {
    if (steps.length === 0) return new Promise(() => {});
    const step = steps.shift()!;
    return step instanceof Error ? Promise.reject(step) : Promise.resolve(step);
  };
}

Deno.test("a failed renewal is retried, and the reason for a loss is reported", async () => {
  const cases = [[[new Error(), false], "it expired"], [[true], "it was not renewed in time"]];
  for (const [steps, reason] of cases as [(boolean | Error)[], string][]) {
    // The first expiry lies far ahead, so that a slow machine cannot reach it.
    const target = { renew: scripted(...steps), end: scripted() };
    const { signal } = new KeepAlive("It", target, 6, performance.now() + DAY_MS);
    const lost = await assertRejects(() => untilAborted(signal), PontoonError, reason);
    assertEquals([lost.code, lost.retryable], ["lease-lost", true]);
  }
  assertEquals([checkedTtlMs({}), checkedTtlMs({ ttlMs: 500 })], [10_000, 500]);
  assertThrows(() => checkedTtlMs({ ttlMs: 499 }), RangeError);
});

Deno.test("a release is sent once, never rejects and stops the renewals", async () => {
  for (const hasEnded of [true, false]) {
    const calls: CallOptions[] = [];
    const end = (options: CallOptions) => {
      calls.push(options);
      return hasEnded ? Promise.resolve() : Promise.reject(new Error());
    };
    const alive = new KeepAlive("It", { renew: scripted(), end }, DAY_MS, performance.now());
    await Promise.all([alive.leave(), alive.leave()]);
    assertEquals([calls, alive.hasEnded], [[{ timeoutMs: 240_000 }], hasEnded]);
    assertEquals(alive.signal.reason.message, "It was released");
  }
  let renewals = 0;
  const target = { renew: () => Promise.resolve(++renewals < 0), end: scripted(0) };
  await new KeepAlive("It", target, 3, performance.now() + DAY_MS).leave();
  await new Promise((resolve) => setTimeout(resolve, 5));
  assertEquals(renewals, 0);
});

Deno.test("a renewal that ends during the release does not report a loss", async () => {
  const [started, renewal, release] = [0, 1, 2].map(() => Promise.withResolvers<boolean>());
  const renew = () => {
    started.resolve(true);
    return renewal.promise;
  };
  const target = { renew, end: () => release.promise };
  const alive = new KeepAlive("It", target, 3, performance.now() + DAY_MS);
  await started.promise;
  const left = alive.leave();
  renewal.resolve(false);
  await settle();
  release.resolve(true);
  await left;
  assertEquals(alive.signal.reason.name, "AbortError");
});

Deno.test("a lease is gone if its guard fails or the cluster does not know it", async () => {
  const steps = [{ succeeded: true }, { succeeded: false }, sdkError("no-lease"), sdkError("odd")];
  const { renew } = leaseRenewalTarget({ txn: scripted(...steps) } as never, "k", 7);
  assertEquals([await renew({}), await renew({}), await renew({})], [true, false, false]);
  await assertRejects(() => renew({}), PontoonError, "odd");
});

function createWaiter() {
  const lost = new AbortController();
  const heartbeat = { signal: lost.signal, lose: () => lost.abort() };
  const kv = {
    list: () => [{ key: "mine", createRevision: 2 }, { key: "old", createRevision: 1 }],
  };
  return { kv, key: "mine", isFirst: false, heartbeat } as never;
}

Deno.test("a waiter pauses after a transient error or a poll, but not after a long poll", async () => {
  const steps = [sdkError("deadline", { retryable: true }), "unable", "waiting"] as const;
  const turn = settle();
  const waits = steps.map((step) =>
    waitUntilHead(createWaiter(), scripted<WaitResult>(step, "front"), NEVER)
  );
  const states = waits.map(observe);
  await turn;
  assertEquals(states.map(({ isDone }) => isDone), [false, false, true]);
  assertEquals(await Promise.all(waits), [true, true, true]);
});

Deno.test("a wait ends when the entry is lost, on a permanent error and on an abort", async () => {
  const wait = (step: WaitResult | Error, signal = NEVER) =>
    waitUntilHead(createWaiter(), scripted<WaitResult>(step, "front"), signal);
  assertEquals(await wait(sdkError("no-lease")), false);
  await assertRejects(() => wait(sdkError("forbidden")), PontoonError, "forbidden");
  await assertRejects(() => wait("front", AbortSignal.abort(new Error("stop"))), Error, "stop");
});

Deno.test("a long poll reports whether the waiter is at the front", async () => {
  for (const [front, result] of [[true, "front"], [false, "waiting"]]) {
    const call = ({ target, body }: CallRequest) => {
      assertEquals(target, "/lock/wait");
      assertEquals(JSON.parse(body as string), { name: "job", token: 7, wait: 10, leave: true });
      return callResponse({ front });
    };
    const caller = { call, routing: { takesCalls: true, partitionOf: () => 1 } } as never;
    assertEquals(await waitForTurn(caller, "lock", "job", 7, NEVER), result);
  }
});

Deno.test("an entry that may have been created is removed after the error", async () => {
  for (const outcome of ["unknown", "none"] as const) {
    let mine = "";
    const deleted: string[] = [];
    const kv = {
      txn({ then }: { then: { suffix: string }[] }) {
        mine = `q/1${then[1].suffix}`;
        throw sdkError("deadline", { outcome });
      },
      list: () => [{ key: "q/0/other" }, { key: mine }],
      delete: (key: string) => deleted.push(key),
    };
    await assertRejects(() => enqueue(kv as never, "q/", null, {}), PontoonError, "deadline");
    await settle();
    assertEquals(deleted, outcome === "unknown" ? [mine] : []);
  }
});

Deno.test("tryLock() leaves the queue if another waiter is ahead", async () => {
  const operations: string[] = [];
  const kv = {
    txn({ then }: TxnDocument) {
      operations.push(...then!.map(({ op }) => op));
      return { succeeded: false, revision: 7 };
    },
    list: () => [{ key: "other" }],
  };
  assertEquals(await tryLock(kv as never, "job", {}), undefined);
  assertEquals(operations, ["grant", "putStamped", "drop"]);
});

Deno.test("a lock wait that times out leaves the queue and reports the lock as held", async () => {
  const operations: string[] = [];
  const txn = ({ then }: TxnDocument) => {
    operations.push(then![0].op);
    return { succeeded: false, revision: 7 };
  };
  const call = (_: CallRequest, { signal }: CallOptions) => untilAborted(signal!);
  const caller = { call, routing: { takesCalls: true, partitionOf: () => 1 } } as never;
  const options = { timeoutMs: 1, ttlMs: DAY_MS };
  const waiting = acquire({ txn } as never, caller, "lock", "job", null, options);
  const { name, code, outcome, retryable } = await assertRejects(() => waiting) as PontoonError;
  assertEquals([name, code, outcome, retryable], ["TimeoutError", "locked", "none", true]);
  assertEquals(operations, ["grant", "drop"]);
});

Deno.test("an idle receiver waits for an event, unless a message arrived before its watch", async () => {
  for (const emptyLists of [1, 2]) {
    let lists = 0;
    const events: string[] = [];
    const kv = {
      list: ({ prefix }: { prefix: string }) =>
        prefix.endsWith("/m/") && lists++ >= emptyLists ? [{ key: "m/1" }] : [],
      watch: () => ({ next: () => events.push("wait"), close: () => events.push("close") }),
      get: () => Promise.reject(new Error("found")),
    };
    await assertRejects(() => new Queue(kv as never, "q", {}).receive().next(), Error, "found");
    assertEquals(events, emptyLists === 1 ? ["close"] : ["wait", "close"]);
  }
});

Deno.test("leaders() yields each change of the leader once, and closes its watch", async () => {
  const heads = [1, 1, 2, 2, undefined];
  const joined = { type: "put", revision: 3, createRevision: 3 };
  const events = [joined, { ...joined, revision: 4 }, { type: "delete" }, joined, {
    type: "expire",
  }];
  let isClosed = false;
  const kv = {
    watch: () => Object.assign(events, { close: () => isClosed = true }),
    list() {
      assert(heads.length > 0, "an update of an entry needs no list");
      const token = heads.shift();
      return token === undefined ? [] : [{ value: `v${token}`, createRevision: token }];
    },
  };
  const seen = await Array.fromAsync(leaders(kv as never, "job"));
  assertEquals(seen, [{ value: "v1", token: 1 }, { value: "v2", token: 2 }, undefined]);
  assert(isClosed);
  await assertRejects(() => leaders(kv as never, "job").next(), Error, "needs no list");
});

Deno.test("a message is hidden while claimed, and only its current claim can settle it", async () => {
  await using kv = await new FakeCluster(1).connect(PATIENT);
  const queue = kv.queue<string>("jobs");
  const id = await queue.send("work");
  const first = (await queue.tryReceive())!;
  assertEquals([first.id, first.value, first.attempt], [id, "work", 1]);
  assertEquals([await queue.tryReceive(), await queue.size()], [undefined, 1]);
  assertEquals([await first.extend(), await first.giveBack()], [true, true]);
  const second = (await queue.tryReceive())!;
  assertEquals([second.attempt, await first.extend(), await first.done()], [2, false, false]);
  assertEquals([await second.done(), await queue.size()], [true, 0]);
});

Deno.test("of two receivers that race for a message, one gets it", async () => {
  const cluster = new FakeCluster(1);
  await using kv = await cluster.connect(PATIENT);
  const queue = kv.queue("jobs");
  await queue.send("work");
  const race = observe(Promise.all([queue.tryReceive(), queue.tryReceive()]));
  // Concurrent scans need the node's clock to run.
  for (; !race.isDone; await settle()) cluster.api.scheduler.runFor(5);
  if (race.error !== undefined) throw race.error;
  const messages = race.value!;
  assertEquals(messages.map((message) => message?.attempt).sort(), [1, undefined]);
});

Deno.test("a message becomes a dead letter after exactly maxAttempts deliveries", async () => {
  await using kv = await new FakeCluster(1).connect(PATIENT);
  const queue = kv.queue("jobs", { maxAttempts: 1, visibilityMs: DAY_MS });
  const id = await queue.send("work");
  for await (const message of queue.receive()) {
    await message.giveBack();
    break;
  }
  assertEquals([await queue.tryReceive(), await queue.size()], [undefined, 0]);
  assertEquals(await queue.deadLetters(), [{ id, value: "work" }]);
  assertThrows(() => kv.queue("jobs", { maxAttempts: 0 }), RangeError, "maxAttempts");
  await assertRejects(() => queue.send(new Map([[1, 2]])), TypeError, "Map");
});

Deno.test("a counter starts at zero, adds and resets", async () => {
  await using kv = await new FakeCluster(1).connect(PATIENT);
  const counter = kv.counter("hits");
  assertEquals([await counter.value(), await counter.add(), await counter.add(4)], [0n, 1n, 5n]);
  assertEquals([counter.key, await counter.value()], ["hits", 5n]);
  await counter.reset();
  assertEquals(await counter.value(), 0n);
});

/** Checks a rate limit, given the new count if the increment succeeded and the entry that is read. */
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

Deno.test("a sliding window allows exactly its limit, and weights the previous window", async () => {
  // This window is so long that the test runs in its middle, however slowly.
  const options = { window: "sliding", windowMs: Math.round(Date.now() / 1.5) } as const;
  assertEquals(await check(options, 5), { allowed: true, remaining: 0, retryAfterMs: 0 });
  assertEquals((await check(options, 1, { value: "3" })).remaining, 2);
  const { allowed, remaining, retryAfterMs } = await check(options, 4, { value: "3" });
  assertEquals([allowed, remaining], [false, 0]);
  assert(Math.abs(retryAfterMs - options.windowMs / 2) < DAY_MS);
});
