// Replays the schedules on which one of the simulator's checks was wrong. A fault of the product is
// kept as a mutant instead, whose survival shows that its schedule has decayed.

import { assertEquals } from "@std/assert";
import SCHEDULES from "./regression_schedules.json" with { type: "json" };
import { RunProcess } from "../cli/run_process.ts";

for (const [behaviour, schedule] of Object.entries(SCHEDULES)) {
  Deno.test(behaviour, async () => {
    const process = new RunProcess();
    try {
      assertEquals((await process.run(schedule)).failure, undefined);
    } finally {
      await process.end();
    }
  });
}
