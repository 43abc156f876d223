// A sleep that a signal can end early.

import { setLongTimer } from "../client/calls/long_timer.ts";

/** Resolves after `durationMs`, which may be `Infinity`, or as soon as `signal` is aborted. */
export function pause(durationMs: number, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const end = () => {
      stopTimer();
      signal.removeEventListener("abort", end);
      resolve();
    };
    const stopTimer = setLongTimer(end, durationMs);
    signal.addEventListener("abort", end);
  });
}
