// Runs the workloads that use `kv.transact` against real Pontoon processes.

import { assertEquals } from "@std/assert";
import type { RunOptions } from "../../chaos/options.ts";
import { runEnough } from "./run_enough.ts";

const OPTIONS: Omit<RunOptions, "workload"> = {
  ...{ system: "pontoon", nemeses: ["kill-one"], nodes: 3, concurrency: 9, keys: 2 },
  ...{ rate: 100, clients: "mixed", net: "proxy", expect: [], timeLimitMs: 6000, seed: 1 },
};

for (const workload of ["predicate", "bank", "list-append"]) {
  Deno.test(`${workload} holds through kv.transact while nodes crash`, async () => {
    const { valid, reason } = await runEnough({ ...OPTIONS, workload });
    assertEquals(valid, true, reason);
  });
}
