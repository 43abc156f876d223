// Checks that the stored schedules still kill their mutants. A failure counts as a kill only if the
// unmutated code passes the same schedule.
//
// Any change to the product changes what a schedule does, so a schedule may decay through no fault
// of the change. A few random seeds are then tried too. If the mutant survives those, the failure
// names the command that searches longer.

import { assertEquals } from "@std/assert";
import { MUTANTS } from "../../chaos/mutants/catalogue.ts";
import { MutatedCheckout } from "../../chaos/mutants/mutated_checkout.ts";
import { RunProcess } from "../sim/cli/run_process.ts";
import { readKills } from "./kills.ts";
import { selectTurn } from "./rotation.ts";
import { runAttempt } from "./runner.ts";

const TURN_SIZE = 10;
/** Number of simulated events that the replays of one schedule may take. */
const EVENTS_MAX = 120_000;
const REPLAYS = { min: 4, max: 40 };
const SEEDS = 20;
const MINUTES = 2;

Deno.test("stored schedules kill their mutants", async () => {
  const kills = readKills();
  const stored = MUTANTS.filter(({ name }) => name in kills);
  const turn = selectTurn(stored, TURN_SIZE, ({ name }) => name);
  const survivors: string[] = [];
  const tree = MutatedCheckout.create();
  const unmutated = new RunProcess();
  try {
    for (const mutant of turn) {
      const { schedule, events } = kills[mutant.name];
      const replays = Math.min(REPLAYS.max, Math.max(REPLAYS.min, Math.floor(EVENTS_MAX / events)));
      tree.switchTo(mutant);
      const outcome = await runAttempt(tree.folder, {
        schedules: [schedule],
        replays,
        seeds: SEEDS,
        theme: mutant.theme,
        minutes: MINUTES,
        shrinkRuns: 0,
      });
      console.log(`${mutant.name}: ${outcome.kind === "broken" ? outcome.reason : outcome.kind}`);
      if (outcome.kind !== "killed") survivors.push(mutant.name);
      else {
        const { failure } = await unmutated.run(outcome.kill.schedule);
        assertEquals(failure, undefined, `unmutated code fails the schedule of ${mutant.name}`);
      }
    }
  } finally {
    tree.remove();
    await unmutated.end();
  }
  const flags = survivors.map((name) => `--only ${name}`).join(" ");
  assertEquals(
    survivors,
    [],
    `write scripted scenarios, or search with: deno task mutants --no-shrink ${flags}`,
  );
});
