// Combines the checker's verdict, the workload's findings and the coverage checks into one verdict.

import { focusOnAnomaly } from "./anomalies.ts";
import type { CoverageCheck } from "./coverage_checks.ts";
import { type CheckResult, isViolation } from "./check.ts";
import type { RecordedCall } from "../workloads/types.ts";

/** `true`: passed. `false`: a violation was found. `unknown`: the run is inconclusive. */
export type Valid = boolean | "unknown";

/**
 * Returns the verdict of a run. A violation always takes precedence. Otherwise an interruption, a
 * runner error, an undecided check or a failed coverage check makes the verdict "unknown".
 */
export function decideVerdict(
  judgement: CheckResult,
  gates: readonly CoverageCheck[],
  interrupted: boolean,
  problem: string | undefined,
): { readonly valid: Valid; readonly reason: string } {
  const { verdict, violations } = judgement;
  if (verdict?.verdict === "illegal") {
    return { valid: false, reason: verdict.counterexample!.explanation };
  }
  if (violations.length > 0) {
    const more = violations.length > 1 ? ` (and ${violations.length - 1} more)` : "";
    return { valid: false, reason: violations[0]!.message + more };
  }
  const unknown = (reason: string) => ({ valid: "unknown" as const, reason });
  // Errors during an interrupted shutdown are expected, so report the interruption instead.
  if (interrupted) return unknown("the run was interrupted");
  if (problem !== undefined) return unknown(problem);
  const { conclusion } = judgement;
  const gaveUp = verdict?.verdict === "unknown";
  if (conclusion === undefined) {
    if (verdict === undefined) return unknown(judgement.problem ?? "nothing was checked");
    if (gaveUp && judgement.holds === undefined) {
      return unknown(verdict.reason ?? "the checker gave up");
    }
  } else if (conclusion.undecided !== undefined) return unknown(conclusion.undecided);
  const missed = gates.find(({ passed }) => !passed);
  if (missed !== undefined) {
    return unknown(`coverage check failed: ${missed.name} (${missed.detail})`);
  }
  return { valid: true, reason: conclusion?.holds ?? (gaveUp ? judgement.holds! : "linearizable") };
}

/**
 * Returns the verdict of a run that may have several workloads, with the result that explains it.
 * The run passes if all of them do.
 */
export function decideCombinedVerdict(
  checked: CheckResult,
  calls: readonly RecordedCall[],
  gates: readonly CoverageCheck[],
  interrupted: boolean,
  problem: string | undefined,
): ReturnType<typeof decideVerdict> & { judgement: CheckResult; passed?: readonly string[] } {
  const judgement = focusOnAnomaly(checked, calls);
  const outcomes = [judgement, ...judgement.others ?? []].map((result) => {
    const own = gates.filter(({ workload = result.workload }) => workload === result.workload);
    return { workload: result.workload, ...decideVerdict(result, own, interrupted, problem) };
  });
  const { workload, valid, reason } = outcomes.find(({ valid }) => valid !== true) ?? outcomes[0]!;
  if (workload === undefined || isViolation(judgement)) return { judgement, valid, reason };
  const passed = outcomes.filter(({ valid }) => valid === true).map(({ workload }) => workload!);
  if (valid === true) {
    return { judgement, passed, valid, reason: "every workload passed its checks" };
  }
  return {
    judgement,
    passed,
    valid,
    reason: passed.length > 0 ? `${workload}: ${reason}` : reason,
  };
}
