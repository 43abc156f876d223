// Tests the schedules that a campaign draws, and the replay command of a failing seed.

import { assert, assertAlmostEquals, assertEquals, assertThrows } from "@std/assert";
import { drawWithFlags, replayLine } from "./campaign.ts";
import { ShapeError } from "../schedule.ts";
import { ALL_THEMES, measureShare } from "../themes/table.ts";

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
  assertThrows(() => drawWithFlags(1, { theme: "power-cuts", nodes: 7 }), ShapeError, "never");
});

Deno.test("a theme that is a part of the general one draws only its own kinds of faults", () => {
  for (let seed = 1; seed <= 5; seed++) {
    const { faults, options } = drawWithFlags(seed, { theme: "broken-links", nodes: 3 });
    assertEquals(options.nodes - options.spares, 3);
    assert(options.general && faults.every(({ kind }) => kind !== "destroy"));
  }
});

Deno.test("at least one seed in 25 has no fault and no shrunk limit", () => {
  const calm = Array.from({ length: 500 }, (_, i) => drawWithFlags(i + 1, {}))
    .filter(({ faults, options: { limits, api } }) =>
      faults.length === 0 && limits === undefined && api?.lossChance === 0
    );
  assert(calm.length >= 20, `${calm.length} of 500 seeds are calm`);
});

Deno.test("the default mix draws each theme in its share, and most often the general one", () => {
  const themes = Array.from({ length: 500 }, (_, i) => drawWithFlags(i + 1, {}).theme);
  for (const name of [...ALL_THEMES, undefined]) {
    const share = themes.filter((theme) => theme === name).length / themes.length;
    assertAlmostEquals(share, measureShare(name), 0.06, name);
    assert(measureShare(name) <= measureShare("general"), name);
  }
});

Deno.test("a seed of the default mix has the same schedule if its theme is named", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const drawn = drawWithFlags(seed, {});
    if (drawn.theme) assertEquals(drawWithFlags(seed, { theme: drawn.theme }), drawn);
  }
});
