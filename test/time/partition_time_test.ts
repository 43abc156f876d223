// Tests of the timestamps that a leader chooses, and of the clock lag that it logs.

import { assertEquals } from "@std/assert";
import { PartitionTime } from "../../src/time/partition_time.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

/** Creates a replica's time. Its state and all wall clocks are at 1000 ms. */
function createTime() {
  const clock = new VirtualClock();
  const store = { timeMs: 1000, clockLagMs: 0, mayCatchUp: false };
  const wall = { earliestMs: 1000, latestMs: 1000, isUnconfirmed: false };
  const clusterClock = {
    read: () => wall,
    listMemberClocks: () => [],
    elapsedMs: () => clock.monotonicMs(),
    measureMs: (startMs) => clock.monotonicMs() - startMs,
    sleep: { claimedMs: 0, confirmedMs: 0 },
    jumps: { changeCount: 0 },
    restartCount: 0,
    repayCount: 0,
  };
  const time = new PartitionTime({ store, clusterClock });
  return { clock, store, wall, time };
}

Deno.test("a new leader starts at the latest time that cannot end a TTL early", () => {
  const rows = [
    [5000, 5000, 0, 5000],
    [900, 900, 0, 1000],
    [900, 900, 1, 1100],
    [5000, 5000, 300, 4700],
    [900, 5000, 0, 1100],
    [499, 1500, 0, 1500],
    [500, 1500, 0, 1100],
  ];
  for (const [earliestMs, latestMs, clockLagMs, expected] of rows) {
    const { clock, store, wall, time } = createTime();
    Object.assign(wall, { earliestMs, latestMs });
    store.clockLagMs = clockLagMs;
    clock.nowMs = 100;
    time.begin();
    assertEquals(time.stampMs(), expected);
  }
});

Deno.test("a leader ignores a jump of the wall clock, and continues from an entry that is ahead", () => {
  const { clock, store, wall, time } = createTime();
  time.begin();
  time.stampMs();
  wall.earliestMs = wall.latestMs = 9000;
  clock.nowMs = 10.9;
  assertEquals(time.stampMs(), 1010);
  store.timeMs = 2000;
  assertEquals(time.nextMs(), 2000);
  clock.nowMs += 5.5;
  assertEquals(time.shownMs(), 2005);
});

Deno.test("a follower shows the state's time plus the time since it first saw that", () => {
  const { clock, store, wall, time } = createTime();
  time.begin();
  time.end();
  wall.earliestMs = wall.latestMs = 9000;
  clock.nowMs = 10;
  assertEquals([time.isLeading, time.shownMs(), time.stampMs()], [false, 1010, 9000]);
  store.timeMs = 2000;
  assertEquals([time.shownMs(), time.compareClocks()?.command], [2000, undefined]);
  clock.nowMs = 30;
  assertEquals(time.shownMs(), 2020);
});

Deno.test("a leader logs its lag when that appears, ends, changes or can be caught up", () => {
  const at = (latestMs, earliestMs = latestMs) => ({ earliestMs, latestMs });
  const unconfirmed = { isUnconfirmed: true };
  const rows = [
    [0, true, at(1050), undefined],
    [0, false, at(1051), [51, true]],
    [0, false, at(2000, 1000), [1000, false]],
    [0, false, unconfirmed, [1, false]],
    [300, true, unconfirmed, undefined],
    [30, false, at(1000), [0, true]],
    [300, false, at(1350), undefined],
    [300, false, at(1351), [351, true]],
    [300, true, at(1300), [300, true]],
    [300, true, at(1300, 1000), undefined],
  ];
  for (const [clockLagMs, mayCatchUp, bounds, expected] of rows) {
    const { store, wall, time } = createTime();
    time.begin();
    time.stampMs();
    Object.assign(wall, bounds);
    Object.assign(store, { clockLagMs, mayCatchUp });
    const [lagMs, isExact] = expected ?? [];
    assertEquals(time.compareClocks()?.command, expected && { kind: "clockLag", lagMs, isExact });
  }
});

Deno.test("a leader that has found no lag does not follow a jump of all clocks", () => {
  const { wall, time } = createTime();
  time.begin();
  time.compareClocks();
  wall.earliestMs = wall.latestMs = 9000;
  assertEquals(time.compareClocks()?.command, undefined);
});

Deno.test("a catch-up advances only the term in which it was proposed", () => {
  const { clock, wall, time } = createTime();
  time.begin();
  time.stampMs();
  wall.earliestMs = wall.latestMs = 1500;
  const step = time.compareClocks().onApplied;
  clock.nowMs = 10;
  step();
  assertEquals(time.nextMs(), 1510);
  time.begin();
  step();
  assertEquals(time.nextMs(), 1500);
});
