// Tests of the failures that describe locked keys, rejected proposals and rejected reads.

import { assertEquals } from "@std/assert";
import { proposalFailure, readFailure } from "../../../src/node/api/errors.ts";

Deno.test("only a rejected proposal promises that nothing was applied", () => {
  const rows = [
    [{ kind: "unknown", reason: "leadership was lost" }, "timeout", "unknown"],
    [{ kind: "none", reason: "timeout" }, "unavailable", "none"],
    [{ kind: "none", reason: "stopping" }, "stopping", "none"],
    [{ kind: "applied" }, "internal", "unknown"],
  ];
  for (const [proposal, ...expected] of rows) {
    const { code, outcome } = proposalFailure(proposal);
    assertEquals([code, outcome], expected);
  }
});

Deno.test("a read that timed out had no confirmed leader", () => {
  const codes = ["timeout", "overloaded", "not-leader"].map((why) => readFailure(why).code);
  assertEquals(codes, ["no-leader", "overloaded", "not-leader"]);
});
