// A short random simulation, for the short suite. `deno task sim` runs campaigns.

import { assertEquals } from "@std/assert";
import { testSeed } from "../support/seed.ts";
import { runSchedule } from "./run.ts";
import { RunProcess } from "./run_process.ts";
import { drawSchedule } from "./schedule.ts";
import { isApiTheme } from "./themes.ts";

const SEED_COUNT = 4;

Deno.test("random fault schedules violate no invariant", async () => {
  const first = testSeed();
  for (let seed = first, count = 0; count < SEED_COUNT; seed++) {
    const schedule = drawSchedule(seed);
    // This process has constant limits. The next test and `reach/reach_test.ts` run these themes.
    if (isApiTheme(schedule.theme)) continue;
    count++;
    const { failure } = await runSchedule(schedule);
    assertEquals(failure, undefined, `replay with: deno task sim --seed ${seed}`);
  }
});

Deno.test("the API is linearizable and makes progress under load in random seeds", async () => {
  const first = testSeed();
  // A child process can shrink limits.
  const process = new RunProcess();
  try {
    for (const [theme, count] of [["api-model", 2], ["sustained-load", 4]] as const) {
      for (let seed = first; seed < first + count; seed++) {
        const { failure } = await process.run(drawSchedule(seed, { theme }));
        const replay = `deno task sim --theme ${theme} --seed ${seed}`;
        assertEquals(failure, undefined, `replay with: ${replay}`);
      }
    }
  } finally {
    await process.end();
  }
});
