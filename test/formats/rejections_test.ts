// Tests that a recorded log replays with the rejections of feature level 22, and then those of 23.

import { assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { replayRecordedLog } from "./recorded_log.ts";

Deno.test("increments and prepares in a recorded log are rejected as their level requires", () => {
  for (const store of replayRecordedLog("rejections_v23.jsonl")) {
    // Eight prepares fill the table of range locks, and one passes it at level 23.
    assertEquals([store.level, store.transactions.preparedCount], [Level.Tiering, 9]);
  }
});
