// Sizes tests for the run. Only the short suite and the gate are scaled down. CI runs every case,
// and so does a file that is named on the command line.

/** Whether all cases run. Only then are there enough to require that they reach every branch. */
export const IS_FULL_SCALE: boolean = Deno.env.get("PONTOON_TEST_SCALE") !== "short";

/** Returns the number of cases of a random or exhaustive test. */
export function scale<T>(short: T, full: T): T {
  return IS_FULL_SCALE ? full : short;
}

/** Declares a test that needs large data or a long scenario. A short run omits it. */
export const largeTest = scale(() => {}, Deno.test) as typeof Deno.test;
