// Tests the expiry that a restored key gets, an hour after its backup.

import { assertEquals } from "@std/assert";
import { chooseExpiry } from "../../../src/cli/backup/restored_expiry.ts";

const MINUTE_MS = 60_000;

Deno.test("the backup's age counts toward TTLs and deadlines, or toward neither", () => {
  const startMs = Date.now();
  const [backupMs, wallOffsetMs] = [startMs - 60 * MINUTE_MS, 7 * MINUTE_MS];
  const timeMs = backupMs + wallOffsetMs;
  const point = { revision: 1, timeMs, dumpTimeMs: timeMs, wallOffsetMs };
  const writes = [0, 10, 90].flatMap((minutes) => [
    { expiresAtMs: timeMs + minutes * MINUTE_MS },
    { wallDeadlineMs: backupMs + minutes * MINUTE_MS },
  ]);
  const restore = (mode) =>
    writes.map((write) => {
      const expiry = chooseExpiry(write, point, { mode, startMs });
      if (expiry === undefined) return "gone";
      if (expiry.wallDeadlineMs === undefined) return Math.round(expiry.ttlMs / MINUTE_MS);
      return `at ${(expiry.wallDeadlineMs - startMs) / MINUTE_MS}`;
    });
  assertEquals(restore("restore-point"), ["gone", "gone", 10, 10, 90, 90]);
  assertEquals(restore("wall-clock"), ["gone", "gone", "gone", "gone", 30, "at 30"]);
});
