// Tests of when a leader proposes the removal of expired keys.

import { assertEquals } from "@std/assert";
import { TtlReaper } from "../../../src/node/serving/ttl_reaper.ts";
import { createVirtualTime } from "../job_harness.ts";

function createReaper(dueMs: number | undefined, asleep = false) {
  const { scheduler, clock } = createVirtualTime();
  const proposedMs: number[] = [];
  const pending: ((result: object | undefined) => void)[] = [];
  const time = { isLeading: true, nextMs: () => clock.monotonicMs() };
  const locks = new Set<string>();
  const store = { awaitsStep: () => false, nextExpiryMs: () => dueMs, transactions: { locks } };
  const proposeOwn = (_: object, done: (result: object | undefined) => void) => {
    proposedMs.push(clock.monotonicMs());
    pending.push(done);
  };
  const pacer = { isPaused: false, sizeBatch: (keysMax) => keysMax, noteBatch: () => {} };
  const deps = {
    clock,
    time,
    store,
    pacer,
    replica: { asleep, isLeader: true },
    proposer: { proposeOwn },
  };
  return {
    reaper: new TtlReaper(deps as never),
    scheduler,
    proposedMs,
    pending,
    time,
    locks,
    store,
  };
}

Deno.test("a timer covers an expiry that no tick will, even hours later in a quiesced group", async () => {
  const rows = [[100, false, [100]], [101, false, []], [9_000_000, true, [9_000_000]]] as const;
  for (const [dueMs, asleep, expected] of rows) {
    const { reaper, scheduler, proposedMs } = createReaper(dueMs, asleep);
    if (asleep) reaper.onQuiescence();
    else reaper.tick();
    await scheduler.runFor(10_000_000);
    assertEquals(proposedMs, [...expected]);
  }
});

Deno.test("a stopped or deposed leader proposes no expiry", async () => {
  for (const isStopped of [true, false]) {
    const { reaper, scheduler, proposedMs, time } = createReaper(50);
    reaper.tick();
    reaper.tick();
    if (isStopped) reaper.stop();
    else time.isLeading = false;
    await scheduler.runFor(1000);
    assertEquals(proposedMs, []);
  }
});

Deno.test("a pending step of the clock is due at once", () => {
  const { reaper, store, proposedMs } = createReaper(undefined);
  store.awaitsStep = () => true;
  assertEquals(reaper.maySleep, false);
  reaper.tick();
  assertEquals(proposedMs, [0]);
});
