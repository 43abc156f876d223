// Checks that the stored schedules still kill their mutants. `test/sim/scenarios/storage/batch_long_test.ts` checks that
// schedules pass on unmutated code.
//
// Any change to the product changes what a schedule does, so a schedule may decay through no fault
// of the change. A few random seeds are then tried too. If the mutant survives those, the failure
// names the command that records a new schedule.

import { assertEquals } from "@std/assert";
import { MUTANTS } from "../../chaos/mutants/catalogue.ts";
import { MutatedCheckout } from "../../chaos/mutants/mutated_checkout.ts";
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
    }
  } finally {
    tree.remove();
  }
  const flags = survivors.map((name) => `--only ${name}`).join(" ");
  assertEquals(survivors, [], `record new schedules with: deno task mutants --no-shrink ${flags}`);
});
