// Tests a follower's estimate of partition time.

import { assertEquals } from "@std/assert";
import { LeaderClocks } from "../../../src/redis/keyspace/leader_clocks.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("the leader's time is extrapolated, and never moves the local time back", () => {
  const clock = new VirtualClock();
  const clocks = new LeaderClocks(clock);
  const estimate = (timeMs, isLeader = false) => clocks.estimate(7, { timeMs }, isLeader).timeMs;
  assertEquals([clocks.measureAgeMs(7), estimate(5)], [Infinity, 5]);
  clock.nowMs = 50;
  clocks.set(7, 1000, 30);
  clock.nowMs += 10_000.5;
  assertEquals([estimate(5), estimate(12_000), estimate(5, true)], [11_000, 12_000, 5]);
  assertEquals([clocks.measureAgeMs(7), clocks.measureAgeMs(8)], [10_000.5, Infinity]);
  const { sentMs, receivedMs } = clocks.estimate(7, undefined, false);
  assertEquals([receivedMs - sentMs, receivedMs], [20, clock.nowMs]);
});
