// Tests that the pauses of a mass expiry cannot make its backlog grow.

import { assert } from "@std/assert";
import { RemovalPacer } from "../../../src/node/serving/removal_pacer.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("slow batches keep up with new keys while cuts are taken", () => {
  const [batchKeys, batchMs, keysPerMs, backlog] = [1000, 70, 5, 10_000];
  const clock = new VirtualClock();
  const store = { size: backlog, measureHistoryLag: () => 0 };
  const barrier = { latest: { raisedMs: Infinity, durationMs: 100 } };
  const pacer = new RemovalPacer(clock, store, barrier);
  const pass = (durationMs) => {
    clock.nowMs += durationMs;
    store.size += keysPerMs * durationMs;
  };
  for (let batch = 0; batch < 200; batch++) {
    while (pacer.isPaused) pass(50);
    const proposedMs = clock.monotonicMs();
    pass(batchMs);
    store.size -= batchKeys;
    pacer.noteBatch(batchKeys, proposedMs);
  }
  assert(store.size <= backlog + batchKeys, `${store.size} keys remain`);
});

/** Returns the sizes of a mass expiry's batches, during each of which `createdCount` keys appear. */
function listBatchSizes(raisedMs, createdCount) {
  const store = { size: 0, measureHistoryLag: () => 0 };
  const pacer = new RemovalPacer(new VirtualClock(), store, {
    latest: { raisedMs, durationMs: 0 },
  });
  store.size = 100_000;
  return Array.from({ length: 20 }, () => {
    const keyCount = pacer.sizeBatch(1000);
    store.size += createdCount - keyCount;
    pacer.noteBatch(keyCount, 0);
    return keyCount;
  });
}

Deno.test("a mass expiry uses smaller batches from its start, but only while cuts are taken", () => {
  assert(listBatchSizes(Infinity, 0).every((keyCount) => keyCount > 0 && keyCount < 1000));
  assert(listBatchSizes(-Infinity, 0).every((keyCount) => keyCount === 1000));
});

Deno.test("smaller batches keep up with as many new keys as full batches", () => {
  for (const createdCount of [100, 600, 1000]) {
    const sizes = listBatchSizes(Infinity, createdCount).slice(1);
    assert(sizes.every((keyCount) => keyCount >= createdCount && keyCount <= 1000), `${sizes}`);
  }
});
