// Runs the test run's seed under some themes, each as a step of a test.

import { assertEquals } from "@std/assert";
import { testSeed } from "../../support/seed.ts";
import { RunProcess } from "../cli/run_process.ts";
import { drawSchedule } from "../schedule.ts";
import type { ThemeName } from "./table.ts";

/** Asserts that no invariant is violated. A run whose history stays undecided is skipped. */
export async function runThemes(t: Deno.TestContext, themes: readonly ThemeName[]) {
  const seed = testSeed();
  // A child process can shrink limits.
  const process = new RunProcess();
  try {
    for (const theme of themes) {
      const { failure, undecided } = await process.run(drawSchedule(seed, { theme }));
      const replay = `replay with: deno task sim --theme ${theme} --seed ${seed}`;
      await t.step({
        name: `${theme}, seed ${seed}${undecided ? ", undecided" : ""}`,
        ignore: undecided && failure === undefined,
        fn: () => assertEquals(failure, undefined, replay),
      });
    }
  } finally {
    await process.end();
  }
}
