// Tests of how a leader drives range deletions, and responds to their clients.

import { assertEquals } from "@std/assert";
import { busy, failure } from "../../../src/node/api/errors.ts";
import { RangeDeleter } from "../../../src/node/serving/range_deleter.ts";
import { RemovalPacer } from "../../../src/node/serving/removal_pacer.ts";
import { createStub, repeat, writing } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function createDeleter(...pending) {
  const clock = new VirtualClock();
  const step = createStub();
  const waiters = [];
  const state = { isLeading: true, deletion: {}, locked: undefined };
  const store = {
    isClearing: pending.length > 0,
    listPendingDeletions: () => pending,
    listHeldDeletions: () => [],
    clearing: () => state.deletion,
  };
  const deleter = new RangeDeleter({
    clock,
    store,
    time: state,
    pacer: { isPaused: false, noteBatch: () => {} },
    partition: { appliedIndex: 8 },
    proposer: { proposeOwn: (_, done) => step().then(done) },
    gate: { checkLocks: () => state.locked },
    queue: { waitForLocks: (_, waiter) => waiters.push(waiter) },
  });
  const stepsAfterTick = () => (deleter.tick(), step.open().length);
  return { clock, step, waiters, state, store, deleter, stepsAfterTick };
}

Deno.test("a deletion waits in the lock queue once per key, and steps when the key is free", async () => {
  const { step, waiters, state, stepsAfterTick } = createDeleter({ lockedKey: "k", deletion: {} });
  assertEquals([stepsAfterTick(), stepsAfterTick(), waiters.length], [0, 0, 1]);
  waiters[0].reject();
  assertEquals([stepsAfterTick(), waiters[1].accesses], [0, [writing("k")]]);
  state.locked = busy(["k"]);
  assertEquals([waiters[1].attempt(), step.open().length], [busy(["k"]), 0]);
  state.locked = undefined;
  assertEquals([waiters[1].attempt(), step.open().length], [undefined, 1]);
  await step.answer({ kind: "none" });
  assertEquals(waiters.length, 3);
});

Deno.test("a client waits until its deletion ends, its deadline passes or the leader changes", () => {
  const cleared = (rest) => ({ appliedIndex: 8, result: { kind: "cleared", id: 3, ...rest } });
  const unfinished = (more) =>
    failure("timeout", "unknown", `the range was not cleared within the deadline; ${more}`);
  const rows = [
    [{ deletion: undefined }, 0, cleared()],
    [{ deletion: { forgottenMs: 1, deletedCount: 4 } }, 0, cleared({ deletedCount: 4 })],
    [{ isLeading: false }, 0, unfinished("the new leader continues the deletion")],
    [{}, 100, unfinished("the deletion continues")],
    [{}, 99, undefined],
  ];
  for (const [change, nowMs, expected] of rows) {
    const { clock, state, deleter } = createDeleter();
    const responses = [];
    deleter.await({ appliedIndex: 3 }, 3, 100, (response) => responses.push(response));
    Object.assign(state, change);
    clock.nowMs = nowMs;
    repeat(2, () => deleter.tick());
    assertEquals(responses, expected ? [expected] : []);
  }
});

Deno.test("a client hears of a locked key early enough for the response to be forwarded", () => {
  const { clock, deleter } = createDeleter({ lockedKey: "k", deletion: { id: 3 } });
  const responses = [];
  deleter.await({ appliedIndex: 3 }, 3, 5000, ({ keys }) => responses.push(keys));
  const tickAt = (nowMs) => (clock.nowMs = nowMs, deleter.tick(), [...responses]);
  assertEquals([tickAt(4000), tickAt(4900)], [[], [["k"]]]);
});

Deno.test("each waiting client hears of the lock at which its own deletion stands", () => {
  const keys = ["a", undefined, "c"];
  const pending = keys.map((lockedKey, id) => ({ lockedKey, deletion: { id } }));
  const { clock, deleter } = createDeleter(...pending);
  const heard = [];
  for (const id of keys.keys()) {
    deleter.await({ appliedIndex: 3 }, id, 5000, (response) => heard[id] = response.keys);
  }
  clock.nowMs = 5000;
  deleter.tick();
  assertEquals(heard, [["a"], undefined, ["c"]]);
});

Deno.test("a lagging watcher delays the next deletion after a large one, but hardly after a small one", async () => {
  for (const [deletedCount, stepCount] of [[2, 1], [1000, 0]]) {
    const { clock, step, state, store } = createDeleter({ deletion: { id: 3, deletedCount: 0 } });
    const sizes = { size: 5000, expiryCounts: { expiringKeys: 0, expiredKeys: 0 } };
    const pacer = new RemovalPacer(clock, sizes, { latest: { raisedMs: -Infinity } });
    const proposer = { proposeOwn: (_, done) => step().then(done) };
    const deleter = new RangeDeleter({ clock, store, time: state, pacer, proposer });
    pacer.sizeBatch(1);
    pacer.noteReport();
    deleter.tick();
    state.deletion = { deletedCount };
    sizes.size -= deletedCount;
    await step.answer({ kind: "none" });
    clock.nowMs += 50;
    deleter.tick();
    assertEquals(step.open().length, stepCount);
  }
});
