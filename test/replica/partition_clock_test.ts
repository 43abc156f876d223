// Tests that one wrong wall clock can neither advance nor freeze partition time (invariant:
// partition-time).

import { assertEquals } from "@std/assert";
import type { Clock } from "../../src/platform/ports.ts";
import { PartitionClock } from "../../src/replica/partition_clock.ts";

const DAY_MS = 86_400_000;
const NOW_MS = 1_800_000_000_000;

/** Fake clock whose monotonic time is set by the test. */
class HandClock implements Clock {
  monotonic = 0;
  monotonicMs(): number {
    return this.monotonic;
  }
  wallMs(): number {
    throw new Error("partition time must not read the wall clock");
  }
  setTimer(): never {
    throw new Error("partition time must not set a timer");
  }
  defer(): never {
    throw new Error("partition time must not set a timer");
  }
}

Deno.test("a leader whose clock is a day ahead advances only to its quorum's lowest clock", () => {
  const time = new PartitionClock(new HandClock());
  time.elected(NOW_MS - 1000, [NOW_MS + DAY_MS, NOW_MS]);
  assertEquals(time.nowMs(NOW_MS - 1000), NOW_MS);
});

Deno.test("a leader whose clock is a day behind continues from the state's time", () => {
  const clock = new HandClock();
  const time = new PartitionClock(clock);
  time.elected(NOW_MS, [NOW_MS - DAY_MS, NOW_MS]);
  assertEquals(time.nowMs(NOW_MS), NOW_MS);
  clock.monotonic = 250;
  assertEquals(time.nowMs(NOW_MS), NOW_MS + 250);
});

Deno.test("partition time is never earlier than the state's time", () => {
  const time = new PartitionClock(new HandClock());
  time.elected(100, [50]);
  assertEquals(time.nowMs(400), 400);
});

Deno.test("partition time continues from an earlier leader's entries applied after the election", () => {
  const clock = new HandClock();
  const time = new PartitionClock(clock);
  time.elected(100, [50]);
  clock.monotonic = 10;
  assertEquals(time.nowMs(400), 400);
  clock.monotonic = 30;
  assertEquals(time.nowMs(400), 420);
});
