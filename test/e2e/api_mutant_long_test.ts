// Checks that the chaos runner's whole-API workload finds a bug in real Pontoon processes.

import { assertEquals, assertMatch } from "@std/assert";
import type { RunOptions } from "../../chaos/options.ts";
import type { Valid } from "../../chaos/check/verdict.ts";
import { runEnough } from "../chaos/run_enough.ts";

const OPTIONS: RunOptions = {
  ...{ system: "pontoon", workload: "api", nemeses: [], nodes: 3, concurrency: 10, keys: 3 },
  ...{ rate: 300, clients: "mixed", net: "proxy", expect: [], timeLimitMs: 5000, seed: 1 },
};

Deno.test("a bug in the Redis frontend is found and named", async () => {
  const mutant = "kept-structure-of-another-revision";
  // A busy machine completes fewer requests, and a short history can miss the bug.
  let { valid, reason } = { valid: "unknown" as Valid, reason: "" };
  for (let seed = 1; seed <= 6 && valid !== false; seed++) {
    ({ valid, reason } = await runEnough({
      ...OPTIONS,
      mutant,
      seed,
      rate: 800,
      timeLimitMs: 12_000,
    }));
  }
  assertEquals(valid, false, reason);
  assertMatch(reason, /^(Stale read|Lost write|Wrong result|Dirty read): /);
});
