// Runs the whole-API workload against real Pontoon processes.

import { assertEquals } from "@std/assert";
import type { RunOptions } from "../../../chaos/options.ts";
import { runEnough } from "../run_enough.ts";

const OPTIONS: RunOptions = {
  ...{ system: "pontoon", workload: "api", nemeses: [], nodes: 3, concurrency: 10, keys: 3 },
  ...{ rate: 300, clients: "mixed", net: "proxy", expect: [], timeLimitMs: 5000, seed: 1 },
};

Deno.test("all frontends together are linearizable while nodes crash", async () => {
  const { valid, reason } = await runEnough({ ...OPTIONS, nemeses: ["kill-one"] });
  assertEquals([valid, reason], [true, "linearizable across all frontends"]);
});
