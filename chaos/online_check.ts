// Online checking: periodically checks the partial history so that a run can stop at the first
// violation. The verdict always comes from the final check of the complete history.

import { CheckThread, type PartialCheck } from "./check_thread.ts";
import { sleepUnlessAborted } from "./sleep.ts";

const FIRST_CHECK_MS = 1000;
/**
 * Minimum pause between checks. The pause is also at least `PAUSE_FACTOR` times the duration of the
 * last check, to leave CPU time for the clients.
 */
const PAUSE_MS = 500;
const PAUSE_FACTOR = 4;
/**
 * History size at which online checking stops, because copying it to the worker stalls the clients.
 */
const CALLS_MAX = 10_000;

/**
 * Resolves to true on a violation, or to false when stopped or when the history exceeds
 * `CALLS_MAX`.
 */
export async function untilViolation(
  workload: string,
  glimpse: () => PartialCheck,
  stopped: () => boolean,
): Promise<boolean> {
  const thread = new CheckThread();
  const look = async () => {
    await sleepUnlessAborted(FIRST_CHECK_MS, stopped);
    while (!stopped()) {
      const startMs = performance.now();
      const now = glimpse();
      if (now.evidence.calls.length > CALLS_MAX) return false;
      const { isViolated } = await thread.ask({ workload, glimpse: now });
      if (isViolated) return true;
      await sleepUnlessAborted(
        Math.max(PAUSE_MS, PAUSE_FACTOR * (performance.now() - startMs)),
        stopped,
      );
    }
    return false;
  };
  try {
    return await Promise.race([look(), sleepUnlessAborted(Infinity, stopped).then(() => false)]);
  } finally {
    thread.close();
  }
}
