// Measures the steps of background work that then rests for a multiple of their duration.

/** Longest time that a synchronous step takes, unless the process hangs. */
const STEP_MS_MAX = 1000;

/**
 * Returns the work that a synchronous step did between two monotonic times. The rest of a longer
 * step is a hang of the process, which the pause after the step must not multiply.
 */
export function measureWorkMs(startMs: number, endMs: number): number {
  return Math.min(endMs - startMs, STEP_MS_MAX);
}
