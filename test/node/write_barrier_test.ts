// Tests of the write barrier: draining, the order of queued writes, its timeout and its cooldown.

import { assertEquals } from "@std/assert";
import { WriteBarrier } from "../../src/node/hosting/write_barrier.ts";
import { Scheduler } from "../sim/clock.ts";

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

Deno.test("queued writes run in order when the barrier is lowered or times out", async () => {
  const { scheduler, transactions, barrier, responses, begin } = rig();
  const written: number[] = [];
  begin("a");
  barrier.enqueue(() => written.push(1));
  barrier.enqueue(() => written.push(2));
  barrier.end("b");
  assertEquals([responses, written], [[true], []]);
  barrier.end("a");
  assertEquals([barrier.isActive, written], [false, [1, 2]]);
  await scheduler.runFor(60);
  transactions.preparedCount = 1;
  begin("c");
  barrier.enqueue(() => written.push(3));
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
