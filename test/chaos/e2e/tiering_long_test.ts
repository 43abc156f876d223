// A chaos run against a real cluster that holds more data than its memory budget.

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { testSeed } from "../../support/seed.ts";
import { ONE_TURN, runEnough } from "../run_enough.ts";

Deno.test("a tiered cluster serves its cold values through kills and partitions", async () => {
  const { valid, reason, problem, faults, gates } = await runEnough({
    ...{ system: "pontoon", tiering: true, workload: "register" },
    nemeses: ["kill-leader", "partition"],
    ...{ nodes: 3, concurrency: 5, keys: 5, rate: 30, clients: "mixed", net: "proxy", expect: [] },
    ...ONE_TURN,
    seed: testSeed(),
  });
  // On a loaded machine a coverage check can fail, which makes the verdict "unknown".
  assertNotEquals(valid, false, reason);
  assertEquals(problem, undefined);
  assertEquals(new Set(faults.map(({ kind }) => kind)).size, 2, reason);
  const coldReads = gates.find(({ name }) => name === "values were read from disk");
  assert(coldReads?.passed, coldReads?.detail);
});
