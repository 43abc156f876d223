// Tests whose requests a node sheds when HTTP connections take its memory.

import { assertEquals } from "@std/assert";
import { CrowdCensus } from "../../src/http/crowd_census.ts";
import { ConnectionBudget } from "../../src/node/connection_budget.ts";

Deno.test("only a crowd is shed, and only while its connections leave no headroom", () => {
  const budget = new ConnectionBudget(Infinity);
  budget.limitOpenBytes(0);
  budget.nativeBytes = 2 * budget.openBytesMax;
  let nowMs = 0;
  const census = new CrowdCensus({ monotonicMs: () => nowMs }, budget);
  const isAnyShed = (name, length) =>
    Array.from({ length }, (_, port) => census.mustShed({ name, connection: `${name}:${port}` }))
      .includes(true);
  assertEquals(isAnyShed("crowd", 5000), false);
  budget.headroomBytes = 0;
  assertEquals([isAnyShed("crowd", 5000), isAnyShed("bystander", 4)], [true, false]);
  nowMs += 60_000;
  assertEquals(isAnyShed("crowd", 100), false);
});
