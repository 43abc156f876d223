// Decides what a finished run is evidence for. The exit code, the overview, the CI reports,
// `--against` and `--shrink` all count runs by this one rule.
//
// A run speaks for the anomalies that it found. It speaks against an anomaly only if it could have
// shown it: all checks of that workload ran to their end, on a run that passed its coverage checks.

import { type AnomalyKind, UNNAMED } from "../check/anomalies.ts";
import { BYPASS_CHECK } from "../check/bypass.ts";
import { EXIT_CHECK, SERVICE_CHECK } from "../check/coverage_checks.ts";
import { EDGE_BYPASS_CHECK } from "../check/edge_bypass.ts";
import { METASTABLE } from "../check/goodput.ts";
import type { RunResults } from "../check/run_record.ts";
import { type Campaign, type FinishedRun, listFinished, listWorkloads } from "./campaign.ts";
import { type FindingName, isSameFinding, shareWorkload } from "./finding_name.ts";

export interface FoundAnomaly extends AnomalyKind {
  readonly workload: string;
  readonly isAccepted: boolean;
}

export interface Evidence {
  readonly run: FinishedRun;
  /** The run's verdict. It is "accepted" if `--accept` lists all its anomalies. */
  readonly outcome: "held" | "accepted" | "violation" | "unknown";
  readonly reason: string;
  /** True if the run is a pass of its step. A canary passes by its violation. */
  readonly isPass: boolean;
  /** True for an unknown run that saw something go wrong, which no other run can make up for. */
  readonly hasSymptom: boolean;
  /** True for an unknown run in which the system rejected or ignored most calls of some kind. */
  readonly isUnserved: boolean;
  /** The anomalies by workload, with the main one first. */
  readonly anomalies: readonly FoundAnomaly[];
  /** The workloads in which the run could have shown any anomaly. */
  readonly checked: readonly string[];
}

/** Anomalies that are a loss of service, and so explain the failed checks of the service. */
const OUTAGES: readonly string[] = ["no recovery", "unreadable data", METASTABLE];
/** Checks whose failure no outage explains. */
const UNEXPLAINED: readonly string[] = [BYPASS_CHECK, EDGE_BYPASS_CHECK, EXIT_CHECK];

export function listAnomalies(
  { valid, anomalies, options, reason }: RunResults,
  accepted: readonly FindingName[] = [],
): FoundAnomaly[] {
  if (valid !== false) return [];
  const kinds: readonly AnomalyKind[] = anomalies?.kinds ??
    Object.keys(anomalies?.counts ?? { [UNNAMED]: 1 })
      .map((anomaly) => ({ anomaly, example: reason }));
  return kinds.map((kind) => {
    const found = { ...kind, workload: kind.workload ?? options.workload };
    return { ...found, isAccepted: accepted.some((known) => isSameFinding(known, found)) };
  });
}

/** Describes what went wrong in a run, apart from its anomalies and their consequences. */
function findSymptom(
  { problem, crashed, gates }: RunResults,
  anomalies: readonly FoundAnomaly[],
): string | undefined {
  if (problem !== undefined) return problem;
  if (crashed) return "the runner or a workload failed";
  const hasOutage = anomalies.some(({ anomaly }) => OUTAGES.includes(anomaly));
  const gate = gates.find(({ name, passed, isSymptom }) =>
    !passed && (UNEXPLAINED.includes(name) || isSymptom && !hasOutage)
  );
  return gate && `coverage check failed: ${gate.name} (${gate.detail})`;
}

function isUnserved({ gates, faults }: RunResults): boolean {
  // With faults, a correct system that restarts slowly is down for most of a short run.
  return gates.some(({ name, passed, isUnserved }) =>
    !passed && (isUnserved || name === SERVICE_CHECK && faults.length === 0)
  );
}

export function weighRun({ accepted }: Pick<Campaign, "accepted">, run: FinishedRun): Evidence {
  const { results, isCanary } = run;
  const { valid } = results;
  const anomalies = listAnomalies(results, isCanary ? [] : accepted?.findings);
  const symptom = findSymptom(results, anomalies);
  const isAccepted = anomalies.length > 0 && anomalies.every(({ isAccepted }) => isAccepted);
  const outcome = valid === true
    ? "held"
    : valid === false && !isAccepted
    ? "violation"
    : isAccepted && symptom === undefined
    ? "accepted"
    : "unknown";
  return {
    run,
    outcome,
    reason: isAccepted && symptom !== undefined
      ? `${symptom}, beside an accepted finding`
      : results.reason,
    isPass: isCanary ? outcome === "violation" : outcome === "held" || outcome === "accepted",
    hasSymptom: outcome === "unknown" && symptom !== undefined,
    isUnserved: outcome === "unknown" && isUnserved(results),
    anomalies,
    checked: valid === true
      ? listWorkloads([results.options])
      : results.checked ?? results.passed ?? [],
  };
}

/** Weighs the finished runs of the system under test, which excludes the canary. */
export function weighRuns(campaign: Campaign): Evidence[] {
  return listFinished(campaign).map((run) => weighRun(campaign, run));
}

export function shows({ anomalies }: Evidence, finding: Omit<FindingName, "system">): boolean {
  return anomalies.some((found) => isSameFinding(found, finding));
}

export function couldShow(evidence: Evidence, finding: Omit<FindingName, "system">): boolean {
  return shows(evidence, finding) ||
    evidence.checked.some((workload) => shareWorkload(workload, finding.workload));
}

/** Returns the steps that have a pass with all their present workloads. */
export function listPassedSteps(campaign: Campaign): Set<number> {
  const passes = weighRuns(campaign).filter(({ isPass, run }) => isPass && !run.isSuperseded);
  return new Set(passes.map(({ run }) => run.step));
}
