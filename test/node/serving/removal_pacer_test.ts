// Tests that the pauses and the smaller batches of a mass expiry cannot make its backlog grow.

import { assert } from "@std/assert";
import { RemovalPacer } from "../../../src/node/serving/removal_pacer.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const KEYS_MAX = 1000;

/**
 * Reaps a backlog in 2,000 batches, while keys are created that expire at once. Returns the sizes
 * of the batches and the remaining backlog.
 */
function reap({ backlog, batchMs, keysPerMs, deletesPerMs = 0, areCutsTaken = true }) {
  const clock = new VirtualClock();
  const expiryCounts = { expiringKeys: backlog, expiredKeys: 0 };
  const store = { size: 100_000_000, expiryCounts, measureHistoryLag: () => 0 };
  const latest = { raisedMs: areCutsTaken ? Infinity : -Infinity, durationMs: 100 };
  const pacer = new RemovalPacer(clock, store, { latest });
  const pass = (durationMs) => {
    clock.nowMs += durationMs;
    store.size += (keysPerMs - deletesPerMs) * durationMs;
    expiryCounts.expiringKeys += keysPerMs * durationMs;
  };
  const sizes = Array.from({ length: 2000 }, () => {
    while (pacer.isPaused) pass(50);
    const [proposedMs, limit] = [clock.monotonicMs(), pacer.sizeBatch(KEYS_MAX)];
    const keyCount = Math.min(limit, expiryCounts.expiringKeys);
    pass(batchMs);
    store.size -= keyCount;
    expiryCounts.expiringKeys -= keyCount;
    expiryCounts.expiredKeys += keyCount;
    if (keyCount === limit) pacer.noteBatch(limit, proposedMs);
    return limit;
  });
  return { sizes, backlog: expiryCounts.expiringKeys };
}

Deno.test("slow batches keep up with new keys while cuts are taken", () => {
  for (const batchMs of [50, 70, 100, 200]) {
    for (const share of [0.2, 0.5, 0.7, 0.9]) {
      for (const initial of [0, 20_000]) {
        const keysPerMs = share * KEYS_MAX / batchMs;
        const { backlog } = reap({ backlog: initial, batchMs, keysPerMs });
        assert(
          backlog <= initial + 3 * KEYS_MAX,
          `${batchMs} ms, ${share}: ${backlog} keys remain`,
        );
      }
    }
  }
});

Deno.test("deletions of other keys do not let the backlog grow", () => {
  const { backlog } = reap({ backlog: 0, batchMs: 100, keysPerMs: 3, deletesPerMs: 3 });
  assert(backlog <= 3 * KEYS_MAX, `${backlog} keys remain`);
});

Deno.test("a mass expiry uses smaller batches from its start, but only while cuts are taken", () => {
  const expiry = { backlog: 10_000_000, batchMs: 10, keysPerMs: 0 };
  assert(reap(expiry).sizes.every((size) => size > 0 && size < KEYS_MAX));
  assert(reap({ ...expiry, areCutsTaken: false }).sizes.every((size) => size === KEYS_MAX));
});
