// Tests a follower's estimate of partition time.

import { assertEquals } from "@std/assert";
import { LeaderClock } from "../../../src/redis/keyspace/leader_clock.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("the leader's time is extrapolated, never moves the local time back, and goes stale", () => {
  const clock = new VirtualClock();
  const leader = new LeaderClock(clock);
  assertEquals([leader.isStale, leader.correct(5)], [true, 5]);
  clock.nowMs = 50;
  leader.set(1000);
  clock.nowMs += 10_000;
  assertEquals([leader.isStale, leader.correct(5), leader.correct(12_000)], [
    false,
    11_000,
    12_000,
  ]);
  clock.nowMs += 0.5;
  assertEquals([leader.isStale, leader.correct(5)], [true, 11_000]);
});
