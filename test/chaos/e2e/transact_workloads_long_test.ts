// Runs the workloads that use `kv.transact` against real Pontoon processes.

import { assertEquals } from "@std/assert";
import { runEnough } from "../run_enough.ts";

Deno.test("predicate, bank and list-append hold through kv.transact while nodes crash", async () => {
  const { valid, reason } = await runEnough({
    ...{ system: "pontoon", workload: "predicate+bank+list-append", nemeses: ["kill-one"] },
    ...{ nodes: 3, concurrency: 12, keys: 2, rate: 200, clients: "mixed", net: "proxy" },
    ...{ expect: [], timeLimitMs: 7000, seed: 1 },
  });
  assertEquals(valid, true, reason);
});
