// The seed of a test run. The runner chooses it once, and every test process and retry inherits it.

/** The environment variable that carries the seed. */
export const SEED_VARIABLE = "PONTOON_TEST_SEED";
/** The runner's default, which CI checks on every change, so that no newcomer meets a rare seed. */
const FIXED_SEED = 1;

/** Returns the seed in `named` if there is one, and otherwise a new seed or the fixed one. */
export function chooseRunSeed(isNew: boolean, named: string | undefined): number {
  if (!named) return isNew ? Math.floor(Math.random() * 2 ** 31) : FIXED_SEED;
  const seed = Number(named);
  if (Number.isInteger(seed) && seed >= 0 && seed < 2 ** 31) return seed;
  throw new RangeError(`${SEED_VARIABLE} must be an integer from 0 to 2147483647: got ${named}`);
}

/** Returns the seed in PONTOON_TEST_SEED, or a random seed below 2 ** 31 if it is not set. */
export function chooseSeed(): number {
  return chooseRunSeed(true, Deno.env.get(SEED_VARIABLE));
}
