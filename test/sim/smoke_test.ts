// A short random simulation, for the short suite. `deno task sim` runs campaigns.

import { assertEquals } from "@std/assert";
import { testSeed } from "../support/seed.ts";
import { runSchedule } from "./run.ts";
import { drawSchedule } from "./schedule.ts";
import { isApiTheme } from "./themes.ts";

const SEED_COUNT = 4;

Deno.test("random fault schedules violate no invariant", async () => {
  const first = testSeed();
  for (let seed = first, count = 0; count < SEED_COUNT; seed++) {
    const schedule = drawSchedule(seed);
    // This process has constant limits. `reach/reach_test.ts` runs these themes.
    if (isApiTheme(schedule.theme)) continue;
    count++;
    const { failure } = await runSchedule(schedule);
    assertEquals(failure, undefined, `replay with: deno task sim --seed ${seed}`);
  }
});
