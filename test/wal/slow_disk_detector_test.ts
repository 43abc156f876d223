// Tests when the slow-disk detector marks a disk as slow and when it clears the mark.

import { assertEquals } from "@std/assert";
import { SlowDiskDetector } from "../../src/wal/slow_disk_detector.ts";

/** Creates a detector that has observed the given syncs. */
function paceAfter(...syncs: [beganMs: number, durationMs: number][]): SlowDiskDetector {
  const pace = new SlowDiskDetector();
  for (const [startedMs, durationMs] of syncs) {
    pace.began(startedMs);
    assertEquals(pace.ended(startedMs + durationMs), durationMs);
  }
  return pace;
}

Deno.test("a disk is slow after two close slow syncs or one stall, but not after one slow sync", () => {
  assertEquals(paceAfter([0, 20], [100, 900]).isSlow(1000), false);
  assertEquals(paceAfter([0, 900], [30_000, 900]).isSlow(31_000), false);
  assertEquals(paceAfter([0, 900], [5000, 900]).isSlow(6000), true);
  assertEquals(paceAfter([0, 3000]).isSlow(3000), true);
});

Deno.test("a sync that does not complete marks the disk as slow", () => {
  const pace = paceAfter([0, 5]);
  pace.began(100);
  assertEquals([pace.isSlow(1000), pace.isSlow(2500)], [false, true]);
});

Deno.test("a slow disk recovers after one minute without a slow sync", () => {
  const syncs: [number, number][] = [[0, 3000], [10_000, 5], [40_000, 600], [41_000, 5]];
  const pace = paceAfter(...syncs);
  assertEquals(
    [pace.isSlow(70_000), pace.isSlow(100_000), pace.isSlow(101_000)],
    [true, true, false],
  );
});

Deno.test("a process that lacks CPU time blames the disk only for a very slow sync", () => {
  const isSlowAfter = (durationMs: number, pressure: number) => {
    const pace = new SlowDiskDetector();
    for (const startedMs of [0, 5000]) {
      pace.began(startedMs);
      pace.noteCpuPressure(pressure);
      pace.ended(startedMs + durationMs);
    }
    return pace.isSlow(9000);
  };
  assertEquals(
    [isSlowAfter(900, 0.5), isSlowAfter(3000, 1), isSlowAfter(900, 0.05)],
    [false, true, true],
  );
});
