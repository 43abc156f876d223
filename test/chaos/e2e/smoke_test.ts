// A short chaos run against a real three-node cluster, for the short suite.

import { assert } from "@std/assert";
import { testSeed } from "../../support/seed.ts";
import { ONE_TURN, runEnough } from "../run_enough.ts";

Deno.test("a cluster whose leader is killed under load shows no violation", async () => {
  const { valid, reason, calls, faults } = await runEnough({
    ...{
      system: "pontoon",
      workload: "register",
      nemeses: ["kill-leader"],
      nodes: 3,
      concurrency: 5,
    },
    ...{ keys: 5, rate: 40, clients: "mixed", net: "proxy", expect: [], ...ONE_TURN },
    seed: testSeed(),
  });
  // On a loaded machine a coverage check can fail, which makes the verdict "unknown".
  assert(
    valid === true || valid === "unknown" && reason.startsWith("coverage check failed:"),
    reason,
  );
  assert(faults.length > 0, `no fault was injected: ${reason}`);
  assert(calls.some(({ outcome }) => outcome?.type === "ok"), `no call succeeded: ${reason}`);
});
