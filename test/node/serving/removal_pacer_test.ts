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
