// Shutdown watchdog. Fails a run, naming the task, if a task keeps running long after its stop
// signal.

import { sleepUnlessAborted } from "../base/sleep.ts";

/** Long enough for a membership change, which can take up to a minute. */
const END_TIMEOUT_MS = 90_000;

/**
 * Waits for `part`. Rejects if it is still pending `endTimeoutMs` after `stopped` returned true.
 */
export async function bounded<T>(
  part: Promise<T> | undefined,
  what: string,
  stopped: () => boolean,
  endTimeoutMs = END_TIMEOUT_MS,
): Promise<void> {
  let over = part === undefined;
  const watchdog = async () => {
    await sleepUnlessAborted(Infinity, () => over || stopped());
    await sleepUnlessAborted(endTimeoutMs, () => over);
    if (!over) throw new Error(`${what} did not end within ${endTimeoutMs / 1000} s`);
  };
  try {
    await Promise.race([part, watchdog()]);
  } finally {
    over = true;
  }
}
