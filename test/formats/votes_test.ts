// Tests that the two-phase commit logs and snapshots recorded by `record_votes.ts` and
// `record_batches.ts` still replay identically. The level 15 fixture is from release 02ef80b and
// has a commit that did not apply.

import { assertEquals } from "@std/assert";
import { replayRecordedLog } from "./recorded_log.ts";

for (
  const [version, balance] of [["v15", undefined], ["v16", "90"], ["v20", "90"], ["v22", "90"]]
) {
  Deno.test(`the two-phase commits of ${version} replay from the log and from a snapshot`, () => {
    for (const store of replayRecordedLog(`votes_${version}.jsonl`)) {
      assertEquals(store.get("balance")?.value, balance);
    }
  });
}
