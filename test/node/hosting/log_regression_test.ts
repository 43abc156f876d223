// Tests of the detection of a log that has lost acknowledged entries.

import { assertEquals } from "@std/assert";
import { hasLogRegressed } from "../../../src/node/hosting/log_regression.ts";
import { MessageType } from "../../../src/raft/mod.ts";

Deno.test("only a current leader's commit index beyond the log shows a regression", () => {
  const rows = [
    [MessageType.Heartbeat, 2, 6, true],
    [MessageType.Quiesce, 3, 6, true],
    [MessageType.Heartbeat, 2, 5, false],
    [MessageType.Heartbeat, 1, 6, false],
    [MessageType.Append, 2, 6, false],
  ];
  for (const [type, term, commit, expected] of rows) {
    assertEquals(hasLogRegressed({ term: 2, lastIndex: 5 }, { type, term, commit }), expected);
  }
});
