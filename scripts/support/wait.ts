// Bounded polling for a condition, for scripts, benchmarks and tests.

const PAUSE_MS_MIN = 20;
const PAUSE_MS_MAX = 250;
/** Poll interval as a fraction of the time already waited, so that long waits poll less often. */
const PAUSE_SHARE = 0.05;

/**
 * Polls `probe` and resolves with its first result that is neither undefined nor false.
 *
 * @param what The awaited condition as a clause, such as "n1 is ready".
 * @throws Error that mentions `what` if `timeoutMs` elapses.
 */
export async function until<T>(
  what: string,
  timeoutMs: number,
  probe: () => Promise<T | undefined | false> | T | undefined | false,
): Promise<T> {
  const startedMs = performance.now();
  for (;;) {
    const found = await probe();
    if (found !== undefined && found !== false) return found;
    const waitedMs = performance.now() - startedMs;
    if (waitedMs > timeoutMs) {
      throw new Error(`timed out after ${timeoutMs / 1000} s waiting until ${what}`);
    }
    await sleep(Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, PAUSE_SHARE * waitedMs)));
  }
}

export function sleep(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}
