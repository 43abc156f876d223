// Tests that the log and snapshot recorded by `record_ranges.ts` (feature level 26) still replay
// identically.

import { assertEquals } from "@std/assert";
import { REDIS_TEXT_TYPE, TEXT_TYPE } from "../../src/base/content_type.ts";
import { replayRecordedLog } from "./recorded_log.ts";

Deno.test("the range comparisons, prepared moves, marks and eviction fences of v26 replay", () => {
  const present = ["quiet range", "prepared range", "moved", "fenced"];
  const absent = ["busy range", "list", "evicted"];
  for (const store of replayRecordedLog("ranges_v26.jsonl")) {
    assertEquals([...present, ...absent].filter((key) => store.get(key)), present);
    const types = ["marked", "unmarked"].map((key) => store.get(key).contentType);
    assertEquals(types, [REDIS_TEXT_TYPE, TEXT_TYPE]);
  }
});
