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
  const gap = findGap(judgement, gates, interrupted, problem);
  if (gap !== undefined) return { valid: "unknown", reason: gap };
  const { conclusion, holds } = judgement;
  const gaveUp = verdict?.verdict === "unknown";
  return { valid: true, reason: conclusion?.holds ?? (gaveUp ? holds! : "linearizable") };
}

/** Returns why a run could have missed a violation of a workload, if it could. */
function findGap(
  judgement: CheckResult,
  gates: readonly CoverageCheck[],
  interrupted: boolean,
  problem: string | undefined,
): string | undefined {
  // Errors during an interrupted shutdown are expected, so report the interruption instead.
  if (interrupted) return "the run was interrupted";
  if (problem !== undefined) return problem;
  const { verdict, conclusion } = judgement;
  if (conclusion === undefined) {
    if (verdict === undefined) return judgement.problem ?? "nothing was checked";
    if (verdict.verdict === "unknown" && judgement.holds === undefined) {
      return verdict.reason ?? "the checker gave up";
    }
  } else if (conclusion.undecided !== undefined) return conclusion.undecided;
  const missed = gates.find(({ passed }) => !passed);
  return missed && `coverage check failed: ${missed.name} (${missed.detail})`;
}

function selectGates(gates: readonly CoverageCheck[], result: CheckResult): CoverageCheck[] {
  return gates.filter(({ workload = result.workload }) => workload === result.workload);
}

/**
 * Returns the workloads in which the run could have shown any anomaly, whether or not it did. The only
 * workload of a run has no name.
 */
export function listChecked(
  checked: CheckResult,
  gates: readonly CoverageCheck[],
  interrupted: boolean,
  problem: string | undefined,
): (string | undefined)[] {
  return [checked, ...checked.others ?? []]
    .filter((result) =>
      findGap(result, selectGates(gates, result), interrupted, problem) === undefined
    )
    .map(({ workload }) => workload);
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
    const own = selectGates(gates, result);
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
