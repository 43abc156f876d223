// Runs the workloads that use `kv.transact` against real Pontoon processes, with a distant site.

import { assertEquals } from "@std/assert";
import { ONE_TURN, runEnough } from "../run_enough.ts";

Deno.test("kv.transact holds across a crash and a site's outage", async () => {
  const { valid, reason } = await runEnough({
    ...{ system: "pontoon", workload: "predicate+bank+list-append" },
    nemeses: ["partition-site", "kill-one"],
    sites: [{ name: "asia", roundTripMs: 40 }],
    ...{ nodes: 3, concurrency: 9, keys: 2, rate: 60, clients: "mixed", net: "proxy" },
    ...{ expect: [], ...ONE_TURN, seed: 1 },
  });
  assertEquals(valid, true, reason);
});
