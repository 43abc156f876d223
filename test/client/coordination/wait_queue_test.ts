// Tests how a waiter joins a wait queue, with and without leases, and waits for its head.

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import {
  enqueue,
  isHead,
  listWaiters,
  waitUntilHead,
} from "../../../src/client/coordination/wait_queue.ts";
import { PontoonError } from "../../../src/client/error.ts";
import { flush } from "../../support/virtual_clock.ts";
import { observe, sdkError } from "../stubs.ts";
import { VirtualTime } from "../virtual_time.ts";
import { scripted } from "./support.ts";

const NEVER = new AbortController().signal;
const BEHIND = [{ key: "mine", createRevision: 2 }, { key: "old", createRevision: 1 }];

function createWaiter(entries = BEHIND, isFirst = false) {
  const lost = new AbortController();
  const heartbeat = { signal: lost.signal, lose: (why) => lost.abort(new Error(why)) };
  return { kv: { list: () => entries }, key: "mine", isFirst, heartbeat };
}

/** Returns a client of a cluster that rejects leases with `code`. */
function withoutLeases(code, committed = { ok: true, revision: 7 }) {
  const steps = [];
  const atomic = {
    check: (...given) => steps.push(given) && atomic,
    set: (...given) => steps.push(given) && atomic,
    commit: scripted(committed),
  };
  return { steps, txn: scripted(sdkError(code)), atomic: () => atomic, delete: scripted({}) };
}

Deno.test("waiters are listed by creation, with their values unless only keys are needed", async () => {
  const calls = [];
  const kv = { list: (...given) => calls.push(given) && BEHIND };
  assertEquals(await listWaiters(kv, "q/", { timeoutMs: 9 }), BEHIND.toReversed());
  await isHead({ kv, prefix: "q/" }, {});
  assertEquals(calls, [
    [{ prefix: "q/" }, { timeoutMs: 9, keysOnly: false }],
    [{ prefix: "q/" }, { keysOnly: true }],
  ]);
});

Deno.test("a waiter is the head if it found the queue empty or has the oldest entry", async () => {
  const rows = [[BEHIND, false, false], [[BEHIND[0]], false, true], [[], false, false], [
    [],
    true,
    true,
  ]];
  for (const [entries, isFirst, expected] of rows) {
    assertEquals(await isHead(createWaiter(entries, isFirst), {}), expected);
  }
});

Deno.test("a waiter gets a leased key, and is renewed only while that key exists", async () => {
  using time = new VirtualTime();
  const txn = scripted({ succeeded: true, revision: 26 }, { succeeded: false });
  const { key, token, guard, isFirst, heartbeat } = await enqueue({ txn }, "q/", 1, { ttlMs: 900 });
  const suffix = key.slice("q/000000000000001a".length);
  assertMatch(key, /^q\/000000000000001a\/\w+$/);
  assertEquals([token, guard, isFirst], [26, { key, exists: true }, true]);
  await time.advance(300);
  const value = { value: "1", contentType: "application/json" };
  const then = [
    { op: "grant", key: "q/", ttl: 0.9 },
    { op: "putStamped", prefix: "q/", suffix, ...value, lease: "new" },
  ];
  assertEquals(txn.calls.map(([document]) => document), [
    { if: [{ prefix: "q/", exists: false }], then, else: then },
    { if: [guard], then: [{ op: "renew", key: "q/", lease: 26 }] },
  ]);
  assertEquals(heartbeat.signal.reason.message, "The wait queue entry was lost: it expired");
});

Deno.test("without leases, a waiter is a key with its own TTL", async () => {
  using _time = new VirtualTime();
  for (const code of ["feature-level", "invalid-body"]) {
    const kv = withoutLeases(code);
    const { key, token, guard, isFirst, heartbeat } = await enqueue(kv, "q/", "v", { ttlMs: 900 });
    assertEquals([token, guard, isFirst], [7, { key, exists: true }, false]);
    assertEquals(kv.steps, [[{ key, revision: 0 }], [key, "v", { ttlMs: 900 }]]);
    await heartbeat.leave();
    assertEquals(kv.delete.calls, [[key, { timeoutMs: 900 }]]);
  }
  const taken = withoutLeases("feature-level", { ok: false });
  await assertRejects(() => enqueue(taken, "q/", "v", {}), Error, "already exists");
});

Deno.test("a waiter with its own TTL is lost unless a touch finds its key", async () => {
  using time = new VirtualTime();
  for (const [ok, found] of [[true, true], [true, false], [false, true]]) {
    const kv = { ...withoutLeases("feature-level"), touch: scripted({ ok, found }) };
    const { key, heartbeat } = await enqueue(kv, "q/", "v", { ttlMs: 900 });
    await time.advance(300);
    assertEquals(kv.touch.calls[0].slice(0, 2), [key, 900]);
    assertEquals(heartbeat.signal.aborted, !(ok && found));
  }
});

Deno.test("an error from outside the SDK does not start the fallback for old clusters", async () => {
  const txn = scripted(Object.assign(new Error("foreign"), { code: "feature-level" }));
  await assertRejects(() => enqueue({ txn }, "q/", null, {}), Error, "foreign");
});

Deno.test("an entry that may have been created is removed after the error", async () => {
  for (const [outcome, exists] of [["unknown", true], ["unknown", false], ["none", true]]) {
    let mine;
    const kv = {
      txn({ then }) {
        mine = `q/1${then[1].suffix}`;
        throw sdkError("deadline", { outcome });
      },
      list: () => [{ key: "q/0/other" }, ...exists ? [{ key: mine }] : []],
      delete: scripted(new Error("a failed removal is ignored")),
    };
    await assertRejects(() => enqueue(kv, "q/", null, {}), PontoonError, "deadline");
    await flush();
    assertEquals(kv.delete.calls, outcome === "unknown" && exists ? [[mine]] : []);
  }
});

Deno.test("a waiter pauses after a transient error or a poll, but not after a long poll", async () => {
  using time = new VirtualTime();
  const first = [BEHIND[0]];
  const rows = [
    [sdkError("deadline", { retryable: true }), BEHIND, [200], 2],
    ["unable", BEHIND, [200], 2],
    ["unable", first, [], 1],
    ["waiting", BEHIND, [], 2],
    ["waiting", first, [], 2],
    ["front", BEHIND, [], 1],
  ];
  for (const [step, entries, pausesMs, pollCount] of rows) {
    const ask = scripted(step, "front");
    const wait = observe(waitUntilHead(createWaiter(entries), ask, NEVER));
    await flush();
    assertEquals([time.pendingMs, wait.isDone], [pausesMs, pausesMs.length === 0]);
    await time.advance(200);
    assertEquals([wait.value, ask.calls.length], [true, pollCount]);
  }
});

Deno.test("the first waiter does not poll, unless its entry is already lost", async () => {
  const waiter = createWaiter([], true);
  assertEquals(await waitUntilHead(waiter, undefined, NEVER), true);
  waiter.heartbeat.lose("late");
  await assertRejects(() => waitUntilHead(waiter, undefined, NEVER), Error, "late");
});

Deno.test("a wait ends when the entry is lost, on a permanent error and on an abort", async () => {
  const wait = (step, signal = NEVER) =>
    waitUntilHead(createWaiter(), scripted(step, "front"), signal);
  assertEquals(await wait(sdkError("no-lease")), false);
  await assertRejects(() => wait(sdkError("forbidden")), PontoonError, "forbidden");
  const foreign = Object.assign(new Error("foreign"), { code: "no-lease", retryable: true });
  await assertRejects(() => wait(foreign), Error, "foreign");
  await assertRejects(() => wait("front", AbortSignal.abort(new Error("stop"))), Error, "stop");
});

Deno.test("losing the entry aborts its long poll", () => {
  const [waiter, ask] = [createWaiter(), scripted()];
  waitUntilHead(waiter, ask, NEVER);
  waiter.heartbeat.lose("late");
  assertEquals(ask.calls[0][0].aborted, true);
});
