// Runs the test run's seed under each theme that the long suite's fixed seeds do not draw.

import { FIXED_SEEDS } from "../fixed_seeds/seeds.ts";
import { drawSchedule } from "../schedule.ts";
import { ALL_THEMES, measureShare } from "./table.ts";
import { runThemes } from "./theme_seeds.ts";

Deno.test("a seed of every rare theme violates no invariant", async (t) => {
  const drawn = new Set(FIXED_SEEDS.map((seed) => drawSchedule(seed).theme));
  await runThemes(t, ALL_THEMES.filter((theme) => measureShare(theme) > 0 && !drawn.has(theme)));
});
