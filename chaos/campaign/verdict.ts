// Combines the evidence of a campaign's runs (see `evidence.ts`) into its verdict.
//
// A violation always decides. Otherwise the campaign holds if it has caught its canary, each feasible
// step has a pass, no run had a symptom, no step was mostly unserved, and all runs tested one code.

import { counted } from "../base/numbers.ts";
import { CLIENT_BYPASS_CHECK } from "../check/client_bypass.ts";
import type { Valid } from "../check/verdict.ts";
import { runName, stepName } from "../options.ts";
import { type Campaign, isFinished, isPending, type PlannedRun } from "./campaign.ts";
import { type Evidence, weighRun, weighRuns } from "./evidence.ts";
import { listTrials } from "./shrink.ts";
import { listChangesBetweenRuns } from "./tested_code.ts";

/** A reason why a campaign without a violation does not hold. */
export interface Doubt {
  /** The name of a run, a step or a file. */
  readonly subject: string;
  readonly reason: string;
  readonly run?: PlannedRun;
}

function doubtRun({ run, reason }: Evidence, remark = ""): Doubt {
  const subject = run.results.name ?? runName(run.options);
  return { subject, reason: run.isCanary ? "the canary was missed" : reason + remark, run };
}

function avoidsClientProxy({ run }: Evidence): boolean {
  return run.results.gates.some(({ name }) => name === CLIENT_BYPASS_CHECK);
}

function listStepDoubts(campaign: Campaign, attempts: readonly PlannedRun[]): Doubt[] {
  const feasible = attempts.filter(({ isInfeasible }) => !isInfeasible);
  const weighed = feasible.filter(isFinished).map((run) => weighRun(campaign, run));
  const alarming = weighed.filter(({ hasSymptom }) => hasSymptom);
  if (alarming.length > 0) return alarming.map((evidence) => doubtRun(evidence));
  if (feasible.length < attempts.length) return [];
  // The other attempts avoided the proxy too, even if they made too few writes to prove it.
  const bypassing = weighed.findLast(avoidsClientProxy);
  if (bypassing !== undefined) return [doubtRun(bypassing)];
  const current = weighed.filter(({ run }) => !run.isSuperseded);
  if (current.some(({ isPass }) => isPass)) {
    const unserved = weighed.filter(({ isUnserved }) => isUnserved);
    const remark = `. The system served too little in ${unserved.length} of this step's ` +
      counted(weighed.length, "run");
    return 2 * unserved.length > weighed.length ? [doubtRun(unserved.at(-1)!, remark)] : [];
  }
  if (current.length > 0) return [doubtRun(current.at(-1)!)];
  const run = attempts.find(({ isSuperseded }) => !isSuperseded) ?? attempts[0]!;
  return [{ subject: stepName(run.options), reason: run.skipped ?? "it has not run yet", run }];
}

export function listDoubts(campaign: Campaign): Doubt[] {
  return [
    ...listChangesBetweenRuns(campaign)
      .map((subject) => ({ subject, reason: "it changed during the campaign" })),
    ...Map.groupBy(campaign.runs, ({ step }) => step).values()
      .flatMap((attempts) => listStepDoubts(campaign, attempts)),
  ];
}

export function decideCampaign(campaign: Campaign): Valid {
  // A search that fails to repeat a violation has not shown that the system is correct.
  if (campaign.shrinks !== undefined) {
    return listTrials(campaign).some(({ failed }) => failed.length > 0) ? false : "unknown";
  }
  const weighed = weighRuns(campaign);
  if (weighed.some(({ outcome }) => outcome === "violation")) return false;
  const isComplete = campaign.isFinished && !campaign.runs.some(isPending) &&
    weighed.some(({ isPass }) => isPass);
  return isComplete && listDoubts(campaign).length === 0 ? true : "unknown";
}
