// Checks that the share of successful calls returns, after the last heal, near its level before the
// first fault. A share does not depend on the speed of the machine, as a rate of calls would.

import type { Fault } from "../types.ts";
import { LIBRARY_ERROR } from "../workloads/module/errors.ts";
import type { RecordedCall, Violation } from "../workloads/types.ts";
import { withoutConflicts } from "./availability.ts";
import type { CoverageCheck } from "./coverage_checks.ts";

/** The part of its earlier share that a system must reach in one window of consecutive calls. */
const RECOVERED = 0.75;
/** The part of its earlier share below which a system has collapsed. */
export const COLLAPSED = 0.25;
/** A window has the calls of a quarter of a second, within these bounds. */
const WINDOW_CALLS = { min: 10, max: 50 };
/** Failures added to the calls before the first fault, so that a few lucky calls demand little. */
const PRIOR_FAILURES = 2;

export interface SuccessRate {
  /** Shares of successful calls before the first fault, and after the last heal. */
  readonly before: number;
  readonly after: number;
  readonly hasRecovered: boolean;
  /** Time for which clients called the system after the last heal. */
  readonly watchedMs: number;
  /** The errors of the calls that failed after the last heal. */
  readonly errors: readonly string[];
}

/** Returns the number of consecutive calls that show a recovery, at `rate` calls per second. */
export function countWindowCalls(rate: number): number {
  return Math.min(WINDOW_CALLS.max, Math.max(WINDOW_CALLS.min, Math.round(rate / 4)));
}

/**
 * Returns whether the error of a call shows that the system refused it. A busy machine alone can
 * cause a timeout, and a workload that misuses its library can cause any error of that library.
 */
export function isRefusal(error: string): boolean {
  return !/timed out|timeout|^504/i.test(error) && !error.startsWith(LIBRARY_ERROR);
}

export function isSuccess({ outcome }: RecordedCall): boolean {
  return outcome?.type === "ok";
}

/** Returns whether at most `size` consecutive calls include `least` successes. */
function hasGoodWindow(calls: readonly RecordedCall[], size: number, least: number): boolean {
  let successes = 0;
  return calls.some((call, i) => {
    successes += Number(isSuccess(call)) - Number(i >= size && isSuccess(calls[i - size]!));
    return successes >= least;
  });
}

/**
 * Compares the calls before and after `faults`, of which there must be at least one. Further calls
 * and completions cannot undo a recovery, so the runner may stop as soon as it sees one.
 */
export function measureSuccessRate(
  calls: readonly RecordedCall[],
  faults: readonly Pick<Fault, "atMs" | "untilMs">[],
  rate: number,
): SuccessRate {
  const firstMs = Math.min(...faults.map(({ atMs }) => atMs));
  const healedMs = Math.max(...faults.map(({ untilMs }) => untilMs));
  const counted = withoutConflicts(calls);
  const earlier = counted.filter(({ doneMs = Infinity }) => doneMs < firstMs);
  const later = counted.filter(({ atMs }) => atMs >= healedMs);
  const earlierSuccesses = earlier.filter(isSuccess).length;
  const size = countWindowCalls(rate);
  const least = RECOVERED * size * earlierSuccesses / (earlier.length + PRIOR_FAILURES);
  return {
    before: earlierSuccesses / Math.max(1, earlier.length),
    after: later.filter(isSuccess).length / Math.max(1, later.length),
    hasRecovered: hasGoodWindow(later, size, Math.max(1, least)),
    watchedMs: later.length === 0 ? 0 : later.at(-1)!.atMs - later[0]!.atMs,
    errors: later.flatMap(({ outcome }) => outcome && outcome.type !== "ok" ? outcome.error : []),
  };
}

function describe({ before, after, watchedMs }: SuccessRate): string {
  return `${Math.round(100 * before)} % of the calls succeeded before the first fault, and ` +
    `${Math.round(100 * after)} % in ${Math.round(watchedMs / 1000)} s after the last heal`;
}

export function checkSuccessRate(measured: SuccessRate): CoverageCheck {
  return {
    name: "the success rate came back near its level before the faults",
    passed: measured.hasRecovered,
    detail: describe(measured),
    isSymptom: true,
  };
}

/**
 * Returns a violation if the system has refused most calls for `patienceMs` after the last heal.
 * Timeouts prove nothing, because the machine may be busy.
 */
export function findCollapse(measured: SuccessRate, patienceMs: number): Violation[] {
  const { before, after, hasRecovered, watchedMs, errors } = measured;
  if (hasRecovered || watchedMs < patienceMs || after >= COLLAPSED * before) return [];
  const refusals = errors.filter(isRefusal);
  if (2 * refusals.length <= errors.length) return [];
  const message = `${describe(measured)} (${refusals.at(-1)})`;
  return [{ anomaly: "no recovery", message, calls: [] }];
}
