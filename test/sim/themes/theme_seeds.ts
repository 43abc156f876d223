// Runs the test run's seed under some themes, each as a step of a test.

import { assertEquals } from "@std/assert";
import { testSeed } from "../../support/seed.ts";
import { RunProcess } from "../cli/run_process.ts";
import { drawSchedule } from "../schedule.ts";
import type { ThemeName } from "./table.ts";

/** Asserts that no invariant is violated. */
export async function runThemes(t: Deno.TestContext, themes: readonly ThemeName[]) {
  const seed = testSeed();
  // A child process can shrink limits.
  const process = new RunProcess();
  try {
    for (const theme of themes) {
      await t.step(`${theme}, seed ${seed}`, async () => {
        const { failure } = await process.run(drawSchedule(seed, { theme }));
        assertEquals(
          failure,
          undefined,
          `replay with: deno task sim --theme ${theme} --seed ${seed}`,
        );
      });
    }
  } finally {
    await process.end();
  }
}
