// Tests the times of `--since` and `--at`.

import { assertEquals } from "@std/assert";
import { parseRestorePoint } from "../../../src/cli/backup/restore_point.ts";
import { parseTimeMs } from "../../../src/cli/backup/time_argument.ts";

Deno.test("a time of day with a zone is its latest occurrence in that zone", () => {
  const nowMs = Date.UTC(2026, 2, 2, 23);
  assertEquals(
    ["16:23Z", "23:30:05.5Z", "01:00+13:00", "9:00+13:00", "14:00-12:00", "24:00"]
      .map((text) => parseTimeMs(text, nowMs)),
    [
      Date.UTC(2026, 2, 2, 16, 23),
      Date.UTC(2026, 2, 1, 23, 30, 5, 500),
      Date.UTC(2026, 2, 2, 12),
      Date.UTC(2026, 2, 2, 20),
      Date.UTC(2026, 2, 2, 2),
      undefined,
    ],
  );
});

Deno.test("--at takes every time, but two numbers remain a partition and an index", () => {
  for (const text of ["5m", "16:23:30", "16:23Z", "2026-03-01 12:00", "2026-03-01"]) {
    assertEquals(parseRestorePoint(text).kind, "time", text);
  }
  assertEquals(parseRestorePoint("14:02"), { kind: "index", indexes: new Map([[14, 2]]) });
});
