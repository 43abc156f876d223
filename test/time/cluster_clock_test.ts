// Tests of the time on which the members agree, and of the intervals that it measures.

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import { ClusterClock } from "../../src/time/cluster_clock.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { largeTest } from "../support/scale.ts";

const HOUR_MS = 3_600_000;

/** Creates the clock of the first member. Each letter of `hosts` is the host of one member. */
function createClock(hosts: string) {
  const local = { nowMs: 0, monotonicMs: () => local.nowMs, wallMs: () => local.nowMs };
  const clock = new ClusterClock(local);
  clock.setSources("n0", [...hosts].map((host, i) => ({ nodeId: `n${i}`, host })));
  /** Lets 200 ms pass, after which the peers report their clocks with these errors. */
  const ping = (...errorsMs: number[]) => {
    local.nowMs += 200;
    errorsMs.forEach((errorMs, i) => clock.record(`n${i + 1}`, local.nowMs + errorMs, 1));
  };
  return { local, clock, ping };
}

Deno.test("a host with most of the members cannot outvote two other hosts", () => {
  const { local, clock, ping } = createClock("abcccc");
  ping(0, HOUR_MS, HOUR_MS, HOUR_MS, HOUR_MS);
  assertEquals(clock.read().latestMs, local.nowMs);
});

Deno.test("the members of a single host outvote one of them", () => {
  const { local, clock, ping } = createClock("aaa");
  ping(HOUR_MS, HOUR_MS);
  assertEquals(clock.read().earliestMs, local.nowMs + HOUR_MS);
});

Deno.test("delayed reports and jumps of the other clocks are not taken for drift", () => {
  const { local, clock, ping } = createClock("abc");
  for (let i = 0; i < 100; i++) {
    const offsetMs = i < 50 ? 0 : HOUR_MS;
    const delayMs = i % 4 === 3 ? i * 37 % 300 : 0;
    ping(offsetMs - delayMs, offsetMs - delayMs);
    assert(Math.abs(clock.elapsedMs() - local.nowMs) < (offsetMs === 0 ? 2 : 100), `ping ${i}`);
  }
});

Deno.test("reports that an overloaded node reads late do not add up", () => {
  const { local, clock, ping } = createClock("abc");
  const random = new SeededRandom(1);
  for (let i = 0; i < 3000; i++) {
    const delayMs = random.chance(0.5) ? random.int(700) : 0;
    ping(-delayMs, -delayMs);
  }
  assert(Math.abs(clock.elapsedMs() - local.nowMs) < 100, `${clock.elapsedMs() - local.nowMs}`);
});

largeTest("the backlogs of many short pauses do not put the clock ahead", () => {
  const { local, clock } = createClock("abc");
  const random = new SeededRandom(1);
  const sentMs = { n1: 0, n2: 7 };
  // The node reads all that one link holds before it turns to the next.
  const readLinks = () => {
    for (const peer of random.chance(0.5) ? ["n1", "n2"] : ["n2", "n1"]) {
      while (sentMs[peer] + 200 <= local.nowMs) clock.record(peer, sentMs[peer] += 200, 1);
    }
  };
  for (let pause = 0; pause < 500; pause++) {
    for (let i = 0; i < 2000; i++) local.nowMs++, readLinks();
    local.nowMs += random.int(900);
  }
  assertAlmostEquals(clock.elapsedMs(), local.nowMs, 20);
});

Deno.test("jumps of one of two clocks, which also drifts, shorten no interval by 100 ms", () => {
  let trueMs = 0;
  const monotonicMs = () => trueMs * 1.02;
  const wallMs = () => monotonicMs() - (trueMs >= 6225 ? 178 : 0) - (trueMs >= 6464 ? 76 : 0);
  const clock = new ClusterClock({ monotonicMs, wallMs });
  clock.setSources("n0", [{ nodeId: "n0" }, { nodeId: "n1" }]);
  for (let leastMs = Infinity; trueMs < 30_000; trueMs += 200) {
    clock.record("n1", trueMs, 1);
    const aheadMs = clock.elapsedMs() - trueMs;
    if (trueMs >= 3000) leastMs = Math.min(leastMs, aheadMs);
    assert(aheadMs - leastMs < 100, `${aheadMs - leastMs} ms early`);
  }
});

Deno.test("a silent member does not decide between clocks that may have drifted apart", () => {
  const { local, clock, ping } = createClock("abc");
  ping(0, 0);
  local.nowMs += 10_000;
  ping(-1000);
  const { earliestMs, latestMs } = clock.read();
  assert(earliestMs < local.nowMs - 990 && latestMs === local.nowMs);
  ping(-HOUR_MS);
  assertEquals(clock.read().earliestMs, local.nowMs);
});

for (const rate of [0.9, 1.1]) {
  Deno.test(`a gap in which the clock ran at ${rate} distorts no later interval`, () => {
    const { local, clock, ping } = createClock("abc");
    for (let i = 0; i < 10; i++) ping(0, 0);
    const beforeMs = clock.elapsedMs();
    local.nowMs += 20_000 * rate;
    const errorMs = 20_000 * (1 - rate);
    ping(errorMs, errorMs);
    const afterMs = clock.elapsedMs();
    for (let i = 1; i <= 100; i++) {
      ping(errorMs, errorMs);
      assertEquals(Math.round(clock.measureMs(afterMs)), i * 200);
    }
    // An interval that spans the gap may be too short, which ends nothing early.
    assertAlmostEquals(clock.measureMs(beforeMs), 20_000 * Math.min(rate, 1) + 101 * 200, 2);
  });
}

Deno.test("a clock that is still fast after a gap is slewed at once", () => {
  const { local, clock, ping } = createClock("abc");
  let errorMs = 0;
  const drift = (count: number) => {
    for (let i = 0; i < count; i++) errorMs -= 20, ping(errorMs, errorMs);
  };
  drift(20);
  local.nowMs += 4000;
  errorMs -= 400;
  drift(1);
  const startMs = clock.elapsedMs();
  drift(20);
  assertAlmostEquals(clock.measureMs(startMs), 20 * 180, 70);
});

Deno.test("a backlog of reports after a pause is not taken for drift", () => {
  for (const drainMs of [0, 1, 10]) {
    const { local, clock, ping } = createClock("abc");
    for (let i = 0; i < 10; i++) ping(0, 0);
    const startMs = local.nowMs;
    local.nowMs += 3000;
    for (let sentMs = startMs, i = 0; sentMs < local.nowMs; sentMs += 50) {
      local.nowMs += drainMs;
      clock.record(`n${1 + i++ % 2}`, sentMs, 1);
    }
    for (let i = 0; i < 100; i++) {
      ping(0, 0);
      const errorMs = clock.measureMs(startMs) - (local.nowMs - startMs);
      assert(Math.abs(errorMs) < 50, `${errorMs} ms after a backlog at ${drainMs} ms per report`);
    }
  }
});

Deno.test("late reports after a gap shorten no interval of a term that spans the gap", () => {
  const rows = [[8000, 800, 0, 18], [2000, 300, 0, 8], [8000, 600, 15, 16], [8000, 900, 3, 20]];
  for (const [gapMs, lateMs, firstLate, endLate] of rows) {
    const { local, clock, ping } = createClock("abc");
    for (let i = 0; i < 10; i++) ping(0, 0);
    const startMs = clock.elapsedMs();
    local.nowMs += gapMs;
    let mostBehindMs = 0;
    for (let i = 0; i < 60; i++) {
      const errorMs = i >= firstLate && i < endLate ? -lateMs : 0;
      ping(errorMs, errorMs);
      const behindMs = local.nowMs - startMs - clock.measureMs(startMs);
      mostBehindMs = Math.max(mostBehindMs, behindMs);
      assert(
        mostBehindMs - behindMs < 5,
        `${gapMs}, ${lateMs}: ${mostBehindMs - behindMs} ms early`,
      );
    }
  }
});

Deno.test("a slow round trip does not pull the time towards a clock that is far ahead", () => {
  const { local, clock } = createClock("abc");
  local.nowMs = HOUR_MS;
  for (const peer of ["n1", "n2"]) clock.record(peer, 0, 1200);
  assertEquals(clock.read().latestMs, 0);
});
