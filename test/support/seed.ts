// Seeds for randomized tests. The test runner sets PONTOON_TEST_SEED. A file that is run without it
// draws a new seed.

import { chooseSeed, SEED_VARIABLE } from "../../scripts/test/seed.ts";

/** Returns the seed of this run, and prints it for reproduction. */
export function testSeed(): number {
  const seed = chooseSeed();
  console.log(`${SEED_VARIABLE}=${seed}`);
  return seed;
}
