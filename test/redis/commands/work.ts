// Measures the work that a command charges to its budget, and the places at which it can pause.

import { REDIS_STEP_UNITS, REDIS_WORK_UNITS_MAX } from "../../../src/base/limits.ts";
import { spend, spentFraction, withStepBudget } from "../../../src/redis_data/budget.ts";
import { isSteps } from "../../../src/redis_data/steps.ts";

/**
 * Runs a function and the steps that it returns. With `isLate`, every step starts with its units
 * used up, so that it pauses at its first opportunity.
 */
export function measureWork(run, { isLate = false } = {}) {
  const advanceUnits = isLate ? REDIS_STEP_UNITS : 0;
  let units = 0;
  const meter = (step) =>
    withStepBudget(() => {
      spend(advanceUnits);
      const result = step();
      units += spentFraction() * REDIS_WORK_UNITS_MAX - advanceUnits;
      return result;
    });
  const work = meter(run);
  for (let pauses = 0;; pauses++) {
    const { done, value } = isSteps(work) ? meter(() => work.next()) : { done: true, value: work };
    if (done) return { result: value, units: Math.round(units * 10) / 10, pauses };
  }
}
