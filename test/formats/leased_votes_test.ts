// Tests that the log and snapshot recorded by `record_leased_votes.ts` (feature level 28) still
// replay identically.

import { assertEquals } from "@std/assert";
import { replayRecordedLog } from "./recorded_log.ts";

Deno.test("a log of v28 still refuses to write a leased key, and applies a repeated order", () => {
  for (const store of replayRecordedLog("leased_votes_v28.jsonl")) {
    const keys = ["leased", "refused", "guarded", "{order}1", "{order}2"];
    assertEquals(keys.filter((key) => store.get(key)), ["leased", "guarded", "{order}2"]);
  }
});
