// Tests that the log and snapshot recorded by `record_owners.ts` (feature levels 16 to 18) still
// replay identically.

import { assertEquals } from "@std/assert";
import { replayRecordedLog } from "./recorded_log.ts";

Deno.test("the LongDocuments and Owners levels take effect when raised, in log and snapshot replay", () => {
  for (const store of replayRecordedLog("owners_v18.jsonl")) {
    const counts = ["comparisons", "reads", "by key", "by session"].map((key) =>
      store.get(key)?.value
    );
    assertEquals(counts, ["4", "3", "4", "4"]);
  }
});
