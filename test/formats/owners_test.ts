// Tests that the log and snapshot recorded by `record_owners.ts` (feature levels 16 to 18) still
// replay identically.

import { assertEquals } from "@std/assert";
import { replayRecordedLog } from "./recorded_log.ts";

Deno.test("documents and owners take effect from their levels on, from the log and an image", () => {
  for (const store of replayRecordedLog("owners_v18.jsonl")) {
    const counts = ["comparisons", "reads", "by key", "by session"].map((key) =>
      store.get(key)?.value
    );
    assertEquals(counts, ["4", "3", "4", "4"]);
  }
});
