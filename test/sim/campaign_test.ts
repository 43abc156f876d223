// Tests the schedules that a campaign draws, and the replay command of a failing seed.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { drawWithFlags, replayLine } from "./campaign.ts";
import { ShapeError } from "./schedule.ts";

Deno.test("replayLine() includes the flags that fixed options of the campaign", () => {
  assertEquals(replayLine(7, {}), "deno task sim --seed 7");
  assertEquals(
    replayLine(7, { nodes: 5, partitions: 1, rate: 50 }),
    "deno task sim --seed 7 --nodes 5 --partitions 1 --rate 50",
  );
});

Deno.test("a theme applies together with a fixed number of nodes", () => {
  for (let seed = 1; seed <= 5; seed++) {
    const { theme, options } = drawWithFlags(seed, { theme: "whole-api", nodes: 5 });
    assertEquals([theme, options.nodes, options.api !== undefined], ["whole-api", 5, true]);
  }
  assertThrows(() => drawWithFlags(1, { theme: "stale-leader", nodes: 7 }), ShapeError, "never");
});

Deno.test("at least a fifth of all seeds have no fault and no shrunk limit", () => {
  const calm = Array.from({ length: 500 }, (_, i) => drawWithFlags(i + 1, {}))
    .filter(({ faults, options: { limits, api } }) =>
      faults.length === 0 && limits === undefined && api?.lossChance === 0
    );
  assert(calm.length >= 100, `${calm.length} of 500 seeds are calm`);
});
