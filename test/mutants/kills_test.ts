// Checks that the simulator still kills a sample of mutants. `test/sim/batch_test.ts` checks that
// it passes on unmutated code.

import { assert } from "@std/assert";
import { MUTANTS } from "../../chaos/mutants/catalogue.ts";
import { readKills } from "./kills.ts";
import { runAttempt } from "./runner.ts";
import { MutatedCheckout } from "../../chaos/mutants/mutated_checkout.ts";

const SAMPLE_SIZE = 5;
/** Fallback seeds, because a product change can invalidate a stored schedule. */
const SEEDS = 60;
const REPLAYS = 10;
const MINUTES = 1;

/** Selects the mutants that are easiest to kill, at most one per file. */
function sample() {
  const kills = readKills();
  const files = new Set<string>();
  return MUTANTS.filter(({ name }) => kills[name] !== undefined)
    .map((mutant) => ({ mutant, kill: kills[mutant.name] }))
    .sort((a, b) => a.kill.seeds - b.kill.seeds || a.kill.events - b.kill.events)
    .filter(({ mutant }) => !files.has(mutant.file) && files.add(mutant.file))
    .slice(0, SAMPLE_SIZE);
}

Deno.test("the simulator kills a sample of mutants", async () => {
  const tree = MutatedCheckout.create();
  try {
    for (const { mutant, kill } of sample()) {
      tree.switchTo(mutant);
      const outcome = await runAttempt(tree.folder, {
        schedules: [kill.schedule],
        replays: REPLAYS,
        seeds: SEEDS,
        theme: mutant.theme,
        minutes: MINUTES,
        shrinkRuns: 0,
      });
      assert(outcome.kind === "killed", `${mutant.name}: ${JSON.stringify(outcome)}`);
    }
  } finally {
    tree.remove();
  }
});
