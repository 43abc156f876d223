// Runs fresh seeds of every theme, for the short suite. `deno task sim` runs campaigns.

import { assertEquals } from "@std/assert";
import { testSeed } from "../support/seed.ts";
import { RunProcess } from "./run_process.ts";
import { drawSchedule } from "./schedule.ts";
import { ALL_THEMES, type ThemeName } from "./themes.ts";

/** Number of seeds of the themes that check the most for their cost. The others get one. */
const SEED_COUNTS: Partial<Record<ThemeName, number>> = { "api-model": 3, "sustained-load": 3 };

Deno.test("random seeds of every theme violate no invariant", async (t) => {
  const first = testSeed();
  // A child process can shrink limits.
  const process = new RunProcess();
  try {
    for (const theme of ALL_THEMES) {
      await t.step(theme, async () => {
        for (let seed = first; seed < first + (SEED_COUNTS[theme] ?? 1); seed++) {
          const { failure } = await process.run(drawSchedule(seed, { theme }));
          const replay = `deno task sim --theme ${theme} --seed ${seed}`;
          assertEquals(failure, undefined, `replay with: ${replay}`);
        }
      });
    }
  } finally {
    await process.end();
  }
});
