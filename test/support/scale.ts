// Sizes tests for the run. Only the short suite and the gate are scaled down. CI runs every case,
// and so does a file that is named on the command line.

/** Returns the number of cases of a random or exhaustive test. */
export function scale<T>(short: T, full: T): T {
  return Deno.env.get("PONTOON_TEST_SCALE") === "short" ? short : full;
}

/** Declares a test that has no small form, because it reaches a real limit. A short run omits it. */
export const largeTest = scale(() => {}, Deno.test) as typeof Deno.test;
