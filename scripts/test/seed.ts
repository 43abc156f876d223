// The seed of a test run. The runner draws it once, and every test process and retry inherits it.

/** The environment variable that carries the seed. */
export const SEED_VARIABLE = "PONTOON_TEST_SEED";

/** Returns the seed in PONTOON_TEST_SEED, or a random seed below 2 ** 31 if it is not set. */
export function chooseSeed(): number {
  const text = Deno.env.get(SEED_VARIABLE);
  if (text === undefined || text === "") return Math.floor(Math.random() * 2 ** 31);
  const seed = Number(text);
  if (Number.isInteger(seed) && seed >= 0 && seed < 2 ** 31) return seed;
  throw new RangeError(`${SEED_VARIABLE} must be an integer from 0 to 2147483647: got ${text}`);
}
