// Runs the workloads that use `kv.transact` against real Pontoon processes.

import { assertEquals } from "@std/assert";
import { ONE_TURN, runEnough } from "../run_enough.ts";

Deno.test("predicate, bank and list-append hold through kv.transact across a crash", async () => {
  const { valid, reason } = await runEnough({
    ...{ system: "pontoon", workload: "predicate+bank+list-append", nemeses: ["kill-one"] },
    ...{ nodes: 3, concurrency: 9, keys: 2, rate: 60, clients: "mixed", net: "proxy" },
    ...{ expect: [], ...ONE_TURN, seed: 1 },
  });
  assertEquals(valid, true, reason);
});
