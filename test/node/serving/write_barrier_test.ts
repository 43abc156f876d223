// Tests of the write barrier: draining, the order of queued writes, its timeout and its cooldown.

import { assertEquals, fail } from "@std/assert";
import { WriteBarrier } from "../../../src/node/serving/write_barrier.ts";
import { CUTS_WAITING_MAX, WRITE_BARRIER_MS_MAX } from "../../../src/base/limits.ts";
import { Scheduler } from "../../sim/world/clock.ts";
import { CallLog, repeat } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function rig() {
  const scheduler = new Scheduler();
  const replica = { appliedIndex: 5, pendingProposals: 0, core: { lastIndex: 5 } };
  const transactions = { preparedCount: 0 };
  const clock = {
    monotonicMs: () => scheduler.nowMs,
    setTimer: (delayMs: number, callback: () => void) => scheduler.schedule(delayMs, callback),
  };
  const parts = { clock, replica, store: { transactions } };
  const barrier = new WriteBarrier(
    parts as unknown as ConstructorParameters<typeof WriteBarrier>[0],
  );
  const responses: boolean[] = [];
  const begin = (id: string) => barrier.begin(id, 100, (isStill) => responses.push(isStill));
  return { scheduler, replica, transactions, barrier, responses, begin };
}

Deno.test("a partition is drained once all proposals are applied and no transaction is prepared", async () => {
  const { scheduler, replica, transactions, responses, begin } = rig();
  replica.core.lastIndex = 6;
  replica.pendingProposals = 1;
  transactions.preparedCount = 1;
  begin("a");
  await scheduler.runFor(10);
  replica.pendingProposals = 0;
  await scheduler.runFor(10);
  replica.appliedIndex = 6;
  await scheduler.runFor(10);
  assertEquals(responses, []);
  transactions.preparedCount = 0;
  await scheduler.runFor(10);
  assertEquals(responses, [true]);
});

Deno.test("a queued write is either rejected at its deadline or run, never both", async () => {
  const { scheduler, barrier, begin } = rig();
  const outcomes: string[] = [];
  begin("a");
  for (const [name, deadlineMs] of [["first", 150], ["hasty", 30], ["last", 150]] as const) {
    const record = (outcome: string) => () => outcomes.push(`${name} ${outcome}`);
    barrier.enqueue(record("ran"), deadlineMs, record("expired"));
  }
  await scheduler.runFor(31);
  assertEquals(outcomes, ["hasty expired"]);
  await scheduler.runFor(1000);
  assertEquals(outcomes, ["hasty expired", "first ran", "last ran"]);
});

Deno.test("queued writes run in order when the barrier is lowered or times out", async () => {
  const { scheduler, transactions, barrier, responses, begin } = rig();
  const written: number[] = [];
  begin("a");
  barrier.enqueue(() => written.push(1), Infinity, fail);
  barrier.enqueue(() => written.push(2), Infinity, fail);
  barrier.end("b");
  assertEquals([responses, written], [[true], []]);
  barrier.end("a");
  assertEquals([barrier.isActive, written], [false, [1, 2]]);
  await scheduler.runFor(60);
  transactions.preparedCount = 1;
  begin("c");
  barrier.enqueue(() => written.push(3), Infinity, fail);
  await scheduler.runFor(99);
  assertEquals(written, [1, 2]);
  await scheduler.runFor(5);
  assertEquals([responses, barrier.isActive, written], [[true, false], false, [1, 2, 3]]);
});

Deno.test("only one barrier is up at a time, with a cooldown between barriers", async () => {
  const { scheduler, barrier, responses, begin } = rig();
  begin("a");
  begin("b");
  assertEquals(responses, [true, false]);
  barrier.end("a");
  begin("c");
  assertEquals(responses, [true, false, false]);
  await scheduler.runFor(60);
  begin("d");
  assertEquals(responses, [true, false, false, true]);
});

function createBarrier() {
  const clock = new VirtualClock();
  const replica = { appliedIndex: 5, pendingProposals: 0, core: { lastIndex: 5 } };
  const barrier = new WriteBarrier({
    clock,
    replica,
    store: { transactions: { preparedCount: 0 } },
  });
  const events = [];
  const begin = (id, options?, durationMs = 100) =>
    barrier.begin(id, durationMs, (isStill) => events.push(`${id} ${isStill}`), options);
  return { clock, replica, barrier, begin, told: () => events.splice(0) };
}

Deno.test("waiting cuts share the next barrier, after three times the last one's duration", async () => {
  const { clock, barrier, begin, told } = createBarrier();
  begin("a");
  for (const id of "bc") begin(id, { waitMs: 1000 });
  begin("impatient", { waitMs: 20 });
  await clock.advance(30);
  barrier.end("a");
  assertEquals([told(), clock.pendingMs], [["a true", "impatient false"], [90, 970, 970]]);
  clock.nowMs += 90;
  begin("overtaking");
  await clock.advance();
  assertEquals([told(), clock.pendingMs], [["overtaking false", "b true", "c true"], [100, 100]]);
});

Deno.test("a cut may start exactly when the cooldown ends, and otherwise waits for that", async () => {
  const { clock, barrier, begin, told } = createBarrier();
  begin("a");
  barrier.end("a");
  clock.nowMs = 49;
  barrier.end("unknown");
  begin("early", { joins: true });
  clock.nowMs = 50;
  begin("b");
  barrier.end("b");
  for (const id of "cd") begin(id, { waitMs: 1000 });
  assertEquals([told(), clock.pendingMs], [["a true", "early false", "b true"], [50, 1000, 1000]]);
  await clock.advance(50);
  assertEquals(told(), ["c true", "d true"]);
});

Deno.test("writes wait for the last holder, and no holder extends a barrier beyond its bound", async () => {
  const { clock, barrier, begin } = createBarrier();
  const calls = new CallLog();
  begin("a", {}, WRITE_BARRIER_MS_MAX);
  barrier.enqueue(calls.spy("write"), Infinity, fail);
  clock.nowMs = WRITE_BARRIER_MS_MAX - 10;
  begin("b", { joins: true });
  barrier.end("a");
  assertEquals([calls.take(), clock.pendingMs], [[], [10]]);
  await clock.advance(10);
  assertEquals([calls.takeNames(), barrier.isActive], [["write"], false]);
});

Deno.test("a repeated request replaces its cut's hold", async () => {
  const { clock, replica, begin, told } = createBarrier();
  replica.pendingProposals = 1;
  begin("a", {}, 10);
  begin("a", { joins: true });
  replica.pendingProposals = 0;
  await clock.advance(1);
  assertEquals([told(), clock.pendingMs], [["a false", "a true"], [99]]);
});

Deno.test("waiting cuts are limited in number, and a reset fails them and lowers the barrier", () => {
  const { clock, barrier, begin, told } = createBarrier();
  begin("a");
  repeat(CUTS_WAITING_MAX + 1, (i) => begin(i, { waitMs: 1000 }));
  assertEquals(told(), ["a true", `${CUTS_WAITING_MAX} false`]);
  barrier.reset();
  assertEquals([told().length, barrier.isActive, clock.pendingMs], [CUTS_WAITING_MAX, false, []]);
});

Deno.test("a cut holds the barrier, or waits for it, only until its deadline", async () => {
  const { clock, barrier, begin, told } = createBarrier();
  begin("a", { deadlineMs: 30 });
  begin("late", { waitMs: 1000, deadlineMs: 100 });
  await clock.advance(30);
  assertEquals([told(), barrier.isActive], [["a true"], false]);
  await clock.advance(70);
  assertEquals([told(), barrier.isActive], [["late false"], false]);
  await clock.advance(20);
  assertEquals(barrier.isActive, false);
});

Deno.test("a cut that joins an overdue barrier does not make a hang count for the cooldown", async () => {
  const { clock, barrier, begin, told } = createBarrier();
  begin("a");
  clock.nowMs += 20_000;
  begin("a", { joins: true });
  barrier.end("a");
  await clock.advance(1000);
  begin("b");
  assertEquals(told().at(-1), "b true");
});
