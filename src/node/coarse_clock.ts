// Coarse monotonic clock that reads the real clock once per synchronous step. Many requests start
// or finish in one step, and a clock read costs as much as several small function calls. The time
// lags by up to the step's duration, so it must not be used to bound work within a step.

import type { Clock } from "../platform/ports.ts";

export type CoarseClock = Pick<Clock, "monotonicMs">;

const STEP: Promise<void> = Promise.resolve();
const KNOWN = new WeakMap<CoarseClock, CoarseClock>();

/**
 * Returns the coarse clock for `clock`. All callers share one, so only the first in a step reads
 * the real clock.
 */
export function getCoarseClock(clock: CoarseClock): CoarseClock {
  const known = KNOWN.get(clock);
  if (known !== undefined) return known;
  let nowMs: number | undefined;
  const forget = () => void (nowMs = undefined);
  const stepClock = {
    monotonicMs(): number {
      if (nowMs === undefined) {
        nowMs = clock.monotonicMs();
        STEP.then(forget);
      }
      return nowMs;
    },
  };
  KNOWN.set(clock, stepClock);
  return stepClock;
}
