// Tests that the log and snapshot recorded by `record_wake.ts` (feature level 28) still replay
// identically.

import { assertEquals } from "@std/assert";
import { replayRecordedLog } from "./recorded_log.ts";

Deno.test("the wake entries of v28 replay, and count four hours of sleep toward TTLs", () => {
  for (const store of replayRecordedLog("wake_v28.jsonl")) {
    assertEquals(["1h", "3h", "5h", "after"].filter((key) => store.get(key)), ["5h", "after"]);
  }
});
