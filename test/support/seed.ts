// Seeds for randomized tests. Each run draws a new seed, so that it explores new cases. CI sets
// PONTOON_TEST_SEED, so that its result depends only on the change.

import { chooseSeed, SEED_VARIABLE } from "../../scripts/test/seed.ts";

/** Returns the seed of this run, and prints it for reproduction. */
export function testSeed(): number {
  const seed = chooseSeed();
  console.log(`${SEED_VARIABLE}=${seed}`);
  return seed;
}
