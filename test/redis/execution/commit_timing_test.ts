// Tests the choice of a gap between expiries for the commit of a long request.

import { assertEquals } from "@std/assert";
import { timeCommit } from "../../../src/redis/execution/commit_timing.ts";

Deno.test("a commit is timed for the first wide gap between expiries, or the widest in reach", () => {
  // The attempt is ready at partition time 1100, and wants a gap of 10 ms.
  const missed = { runningMs: 40, sentMs: 20, roundTripMs: 4, committedAtMs: 1020 };
  const dense = Array.from({ length: 400 }, (_, i) => 1102 + 2 * i);
  const cases: [number[], number, number][] = [
    [[], 1100, 105],
    [[1000, 1100, 1110], 1100, 105],
    [[1200, 1109, 1104], 1109, 114],
    [dense, 1100, 101],
    [dense.filter((timeMs) => timeMs !== 1602), 1600, 602],
    [dense.filter((timeMs) => timeMs !== 1604), 1100, 101],
  ];
  for (const [expiriesMs, expiredByMs, sendAtMs] of cases) {
    assertEquals(timeCommit({ ...missed, expiriesMs }, 50), { expiredByMs, sendAtMs });
  }
});

Deno.test("a gap that starts exactly at the longest delay is still in reach", () => {
  const missed = { runningMs: 0, sentMs: 0, roundTripMs: 4, committedAtMs: 0 };
  const expiriesMs = Array.from({ length: 250 }, (_, i) => 2 + 2 * i);
  assertEquals(timeCommit({ ...missed, expiriesMs }, 0), { expiredByMs: 500, sendAtMs: 505 });
});
