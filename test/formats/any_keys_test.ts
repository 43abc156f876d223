// Tests that the log and snapshot recorded by `record_any_keys.ts` (feature level 29) still replay
// identically.

import { assertEquals } from "@std/assert";
import { replayRecordedLog } from "./recorded_log.ts";

Deno.test("the write marks, prepared attachment and prepared range deletion of v29 replay", () => {
  for (const store of replayRecordedLog("any_keys_v29.jsonl")) {
    const keys = ["attached", "leased", "order1", "order2", "range1"];
    assertEquals(keys.filter((key) => store.get(key)), ["attached", "order1"]);
  }
});
