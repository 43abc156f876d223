// Logs and images of two-phase commits replay as they did when record_votes.ts recorded them. The
// fixture of level 15 comes from release 02ef80b, and contains a commit that did not apply.

import { assertEquals } from "@std/assert";
import { replayRecordedLog } from "./recorded_log.ts";

for (const [version, balance] of [["v15", undefined], ["v16", "90"]]) {
  Deno.test(`the two-phase commits of ${version} replay from the log and from an image`, () => {
    for (const store of replayRecordedLog(`votes_${version}.jsonl`)) {
      assertEquals(store.get("balance")?.value, balance);
    }
  });
}
