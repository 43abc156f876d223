// Seeded pseudo-random generator for tests. It prints its seed so that a failure can be reproduced.

import { testSeed } from "../../support/seed.ts";

/** Returns a generator that is uniform in [0, 1). `PONTOON_TEST_SEED` overrides the seed. */
export function randomFrom(what: string): () => number {
  console.log(`${what}:`);
  let state = testSeed() | 0;
  return () => {
    // Marsaglia's xorshift, after a mixing step that decorrelates small seeds.
    state = Math.imul(state ^ 0x9e3779b9, 0x85ebca6b) || 1;
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) / 2 ** 32;
  };
}
