// Checks when a node gives up its leaderships for a lack of CPU time, and when it takes them back.

import { assert, assertEquals } from "@std/assert";
import { SlowCpuDetector } from "../../../src/node/admission/slow_cpu_detector.ts";

const behind = (pressure) => ({ pressure, isBehind: true });
const slow = (pressure) => ({ pressure, isSlow: true });

function setUp() {
  const detector = new SlowCpuDetector();
  let nowMs = 0;
  /** Keeps the reports or pressures for `durationMs`, and returns whether the node is slow then. */
  const keep = (durationMs, ...voters) => {
    const [own, ...peers] = voters.map((one) => typeof one === "number" ? { pressure: one } : one);
    for (const endMs = nowMs + durationMs; nowMs < endMs;) {
      detector.update(nowMs += 100, { ...own, isSlow: detector.isSlow }, peers);
    }
    return detector.isSlow;
  };
  const measureHoldMs = () => {
    const sinceMs = nowMs;
    while (keep(1000, 0, 0, 0));
    return nowMs - sinceMs;
  };
  return { keep, measureHoldMs };
}

Deno.test("a node is slow only if its pressure stands out for seconds", () => {
  const rows = [
    [true, 4000, 0.9, 0.1, 0],
    [true, 4000, behind(0.6), 0.3, 0],
    [true, 4000, 0.9, slow(0.9), 0, 0, 0],
    [false, 500, 0.9, 0, 0],
    [false, 9000, 0.2, 0, 0],
    [false, 9000, 0.9],
    [false, 9000, 0.9, 0.8, 0],
    [false, 9000, 0.6, 0.15, 0.15],
    [false, 9000, behind(0.6), 0.3, 0.3],
    [false, 9000, behind(0.6), behind(0.15), 0.15],
  ];
  for (const [isSlow, ...row] of rows) {
    assertEquals(setUp().keep(...row), isSlow, JSON.stringify(row));
  }
});

Deno.test("a node waits longer after each relapse, but never for many minutes", () => {
  const { keep, measureHoldMs } = setUp();
  const holdsMs = Array.from({ length: 10 }, () => {
    keep(6000, 0, 0, 0);
    assert(keep(4000, 0.9, 0, 0));
    return measureHoldMs();
  });
  assert(holdsMs[1] > 1.5 * holdsMs[0] && holdsMs.at(-1) < 180_000, `${holdsMs}`);
});

Deno.test("periodic imports never add up to a long hold", () => {
  for (const pauseMs of [5000, 15_000, 22_000, 30_000, 100_000]) {
    for (let count = 1; count <= 5; count++) {
      const { keep, measureHoldMs } = setUp();
      for (let i = 0; i < count; i++) {
        keep(pauseMs, 0, 0, 0);
        keep(4000, 0.9, 0, 0);
      }
      const holdMs = measureHoldMs();
      assert(holdMs < 45_000, `${holdMs} ms after ${count} imports with pauses of ${pauseMs} ms`);
    }
  }
});

Deno.test("a node whose pressure has followed its leaderships takes them back for minutes", () => {
  const { keep } = setUp();
  const steps = [[4000, 0.9, 0, 0], [4000, 0, 0.9, 0], [60_000, 0.9, 0, 0], [240_000, 0.9, 0, 0]];
  assertEquals(steps.map((step) => keep(...step)), [true, false, false, true]);
});

Deno.test("a slow node that is still behind does not take its leaderships back", () => {
  const { keep } = setUp();
  assertEquals([keep(4000, 0.9, 0, 0), keep(5000, behind(0.1), 0.9, 0)], [true, true]);
});

Deno.test("the heir of a hot partition does not pass it on", () => {
  const { keep } = setUp();
  keep(3000, 0, 0.9, 0);
  // The former leader's pressure takes a moment to fall.
  const steps = [[500, 0.9, slow(0.6), 0], [2700, 0.9, slow(0), 0], [1000, 0.9, slow(0), 0]];
  assertEquals([...steps, [30_000, 0.9, 0, 0]].filter((step) => keep(...step)), []);
});
