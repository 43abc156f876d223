// Transactions recover when one node gets four times slower under a steady load.

import { assertEquals } from "@std/assert";
import { runOverload } from "../../overload/run.ts";
import { drawSchedule } from "../../schedule.ts";

const SEEDS = {
  "the node's backlog of entries hardly delays its ticks": 900486,
  "the SDK knows the node as a leader": 1,
  "retries and recoveries add to the backlog of the next leaders": 17,
};

for (const [name, seed] of Object.entries(SEEDS)) {
  Deno.test(`transactions recover from a slow node although ${name}`, async () => {
    const drawn = drawSchedule(seed, { theme: "overload" });
    const overload = { ...drawn.options.overload, scene: "slow-node", kind: "txn" };
    const schedule = { ...drawn, options: { ...drawn.options, overload } };
    assertEquals((await runOverload(schedule, false)).failure, undefined);
  });
}
