// Tests that the log and snapshot recorded by `record_receipts.ts` (feature level 28) still replay
// identically.

import { assertEquals } from "@std/assert";
import { replayRecordedLog } from "./recorded_log.ts";

Deno.test("the committed, void and prepared receipts of v28 replay", () => {
  for (const store of replayRecordedLog("receipts_v28.jsonl")) {
    const keys = ["committed", "prepared", "repeated", "voided"];
    assertEquals(keys.filter((key) => store.get(key)), ["committed", "prepared"]);
  }
});
