// Runs only the tills of the theme `edge`, which are a small part of its seeds' cost.

import { assert, assertEquals } from "@std/assert";
import { drawSchedule } from "../../schedule.ts";
import { runShopDay } from "./shop_day.ts";
import { Stage } from "./stage.ts";

Deno.test("tills sell through an outbox under random faults", async () => {
  for (let seed = 11; seed <= 16; seed++) {
    const { edge, partitions, syncDelayMsMean } = drawSchedule(seed, { theme: "edge" }).options;
    const stage = new Stage({ seed, ...edge, partitions, syncDelayMsMean });
    const failure = await stage.run(async () => {
      assert(await runShopDay(stage, edge.tillFaults) > 20);
    });
    assertEquals(failure, undefined, `seed ${seed}`);
  }
});
