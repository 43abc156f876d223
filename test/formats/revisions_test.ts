// Tests that the log and snapshot recorded by `record_revisions.ts` (feature levels 18 and 19) still
// replay identically.

import { assertEquals } from "@std/assert";
import { replayRecordedLog } from "./recorded_log.ts";
import { scanStore } from "../store/scan.ts";

Deno.test("a revision floor and the protection of stamped keys survive log and snapshot replay", () => {
  for (const store of replayRecordedLog("revisions_v19.jsonl")) {
    assertEquals(Array.from(scanStore(store), ({ key, value }) => [key, value]), [
      ["{q}0000000000000001", "level 18"],
      ["{q}0000010000000001", "above the floor"],
      ["{q}0000010000000004", "after the snapshot"],
    ]);
  }
});
