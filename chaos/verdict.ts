// Combines the checker's verdict, the workload's findings and the coverage checks into one verdict.

import type { CoverageCheck } from "./coverage_checks.ts";
import type { CheckResult } from "./check.ts";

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
  const { verdict, flaws } = judgement;
  if (verdict?.verdict === "illegal") {
    return { valid: false, reason: verdict.counterexample!.explanation };
  }
  if (flaws.length > 0) {
    const more = flaws.length > 1 ? ` (and ${flaws.length - 1} more)` : "";
    return { valid: false, reason: flaws[0]!.message + more };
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
