// The seeds of the default mix that the long suite runs. Two test files share them, one for each
// core. `deno task sim --seeds 1..200` runs the same seeds.

import { assert, assertEquals } from "@std/assert";
import { replayLine } from "../cli/campaign.ts";
import { RunProcess } from "../cli/run_process.ts";
import { drawSchedule } from "../schedule.ts";

export const FIXED_SEEDS: readonly number[] = Array.from({ length: 200 }, (_, i) => i + 1);

/** Share of the seeds whose history may be too hard to decide. A bug can make histories hard. */
const UNDECIDED_SHARE_MAX = 0.03;

/** Runs each seed as a step of `t`, and asserts that it violates no invariant. */
export async function runSeeds(t: Deno.TestContext, seeds: readonly number[]): Promise<void> {
  const process = new RunProcess();
  const undecided: number[] = [];
  try {
    for (const seed of seeds) {
      const schedule = drawSchedule(seed);
      await t.step(`seed ${seed}, ${schedule.theme ?? "no theme"}`, async () => {
        const result = await process.run(schedule);
        if (result.undecided) undecided.push(seed);
        assertEquals(result.failure, undefined, `replay with: ${replayLine(seed, {})}`);
      });
    }
  } finally {
    await process.end();
  }
  const isRare = undecided.length <= UNDECIDED_SHARE_MAX * seeds.length;
  assert(isRare, `the checker has not decided the histories of the seeds ${undecided}`);
}
