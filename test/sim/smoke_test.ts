// A short random simulation, for the short suite. `deno task sim` runs campaigns.

import { assertEquals } from "@std/assert";
import { testSeed } from "../support/seed.ts";
import { runSchedule } from "./run.ts";
import { drawSchedule } from "./schedule.ts";

const SEED_COUNT = 4;

Deno.test("random fault schedules violate no invariant", async () => {
  const first = testSeed();
  for (let seed = first; seed < first + SEED_COUNT; seed++) {
    const { failure } = await runSchedule(drawSchedule(seed));
    assertEquals(failure, undefined, `replay with: deno task sim --seed ${seed}`);
  }
});
