// Seeds for randomized tests. Each run draws new seeds, so that it explores new cases. CI sets
// PONTOON_TEST_SEED, so that its result depends only on the change.

/** Returns PONTOON_TEST_SEED or a random seed below 2 ** 31, and prints it for reproduction. */
export function testSeed(): number {
  const given = givenSeed();
  const seed = given ?? Math.floor(Math.random() * 2 ** 31);
  console.log(`PONTOON_TEST_SEED=${seed}`);
  return seed;
}

/** Returns PONTOON_TEST_SEED, or undefined if it is not set. */
export function givenSeed(): number | undefined {
  const text = Deno.env.get("PONTOON_TEST_SEED");
  if (text === undefined || text === "") return undefined;
  const seed = Number(text);
  if (Number.isInteger(seed) && seed >= 0 && seed < 2 ** 31) return seed;
  throw new RangeError(`PONTOON_TEST_SEED must be an integer from 0 to 2147483647: got ${text}`);
}
