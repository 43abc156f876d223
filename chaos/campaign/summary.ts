// Summarizes a campaign once, for `findings.json`, the overview page, the terminal and CI.

import { nameLauncher } from "../base/launcher.ts";
import { counted, formatDuration, number } from "../base/numbers.ts";
import type { Valid } from "../check/verdict.ts";
import { shellQuote } from "../options.ts";
import { describeSystem, listed, verdictWord } from "../report/format.ts";
import { missingFeatures, WORKLOADS } from "../workloads/mod.ts";
import { estimatePlanMs, estimateTimeLeftMs } from "./budget.ts";
import {
  type Campaign,
  isFinished,
  isPending,
  listFinished,
  listWorkloads,
  nameTestedSystem,
} from "./campaign.ts";
import { type Evidence, weighRun, weighRuns } from "./evidence.ts";
import {
  type AbsentFinding,
  type Finding,
  formatAbsentFinding,
  formatAnomalyName,
  formatFaults,
  formatFinding,
  listAbsentFindings,
  listFindings,
} from "./findings.ts";
import { describeOmissions } from "./series_rules.ts";
import { describeTrial, listTrials } from "./shrink.ts";
import { decideCampaign, type Doubt, listDoubts } from "./verdict.ts";

/** The run of a deliberately buggy store, which tests the runner. */
export interface CanarySummary {
  readonly system: string;
  readonly isCaught: boolean;
  /** The main anomaly that the runner found in it. */
  readonly anomaly: string | undefined;
  /** An occurrence of that anomaly, or else the reason why none was found. */
  readonly example: string;
  readonly report: string;
}

/** Contents of `findings.json`. */
export interface CampaignSummary {
  readonly version: 1;
  readonly valid: Valid;
  readonly isFinished: boolean;
  readonly sentence: string;
  readonly system: string;
  readonly canary: CanarySummary | undefined;
  readonly startedAt: string | undefined;
  readonly elapsedMs: number;
  readonly budgetMs: number | undefined;
  readonly command: string | undefined;
  readonly versions: Readonly<Record<string, string>>;
  /** Number of runs by their state, without the canary. */
  readonly runs: Readonly<Record<Evidence["outcome"] | "skipped" | "left", number>>;
  readonly findings: readonly Finding[];
  /** The folder of the latest campaign that the findings are compared with. */
  readonly against: string | undefined;
  readonly notSeen: readonly AbsentFinding[];
  /** The command with the fewest faults that repeated the anomaly of `--shrink`. */
  readonly shrunk: { command: string; runs: number; of: number } | undefined;
  /** Sentences about the runs that keep the campaign from holding. */
  readonly doubts: readonly string[];
  /** Sentences about the cases that were not tested. */
  readonly notes: readonly string[];
}

/** Returns a sentence for each doubt. The steps that were skipped for one reason share a sentence. */
function describeDoubts(campaign: Campaign, doubts: readonly Doubt[]): string[] {
  const skipped = doubts.filter(({ run }) => run?.skipped !== undefined);
  const advice = campaign.budgetMs !== undefined && estimatePlanMs(campaign) > campaign.budgetMs
    ? `. The plan needs about ${formatDuration(estimatePlanMs(campaign))}`
    : "";
  return [
    ...doubts.filter(({ run }) => run === undefined || isFinished(run))
      .map(({ subject, reason }) => `${subject}: ${reason}`),
    ...[...Map.groupBy(skipped, ({ reason }) => reason)].map(([reason, steps]) => {
      const subject = steps.length === 1
        ? `${steps[0]!.subject}: it`
        : `${steps.length} steps: they`;
      return `${subject} did not run, because ${reason}${advice}`;
    }),
  ];
}

/** Returns a sentence about the runs of a search that could not have shown its anomaly. */
function describeSearchDoubts(campaign: Campaign): string[] {
  const inconclusive = listTrials(campaign).flatMap((trial) => trial.inconclusive);
  return inconclusive.slice(-1).map(({ run, reason }) =>
    `${counted(inconclusive.length, "run")} could not have shown the anomaly, such as ` +
    `${run.results.name}: ${reason}`
  );
}

function describeSearch(campaign: Campaign, anomaly: string): string {
  const trials = listTrials(campaign);
  const name = formatAnomalyName(anomaly);
  if (trials[0]?.failed.length) return `${name} recurred ${describeTrial(trials[0])}.`;
  const count = trials.flatMap(({ runs }) => runs).length;
  return count === 0
    ? `Nothing was checked: no run could have shown the ${anomaly}.`
    : `${name} did not recur in ${counted(count, "run")}.`;
}

function summarizeCanary(campaign: Campaign): CanarySummary | undefined {
  const run = campaign.runs.filter(isFinished).find(({ isCanary }) => isCanary);
  if (run === undefined) return undefined;
  const { isPass, anomalies, reason } = weighRun(campaign, run);
  return {
    system: run.options.system,
    isCaught: isPass,
    anomaly: anomalies[0]?.anomaly,
    example: run.results.anomalies?.headline ?? (run.results.valid === true ? "It held." : reason),
    report: run.path ?? run.results.name,
  };
}

/** Says how many runs held, and what became of the others and of the rest of the plan. */
function describePasses(campaign: Campaign, doubts: readonly Doubt[]): string {
  const weighed = weighRuns(campaign);
  const select = (wanted: Evidence["outcome"]) =>
    weighed.filter(({ outcome }) => outcome === wanted).map(({ run }) => run.results);
  const [held, accepted, unknown] = [select("held"), select("accepted"), select("unknown")];
  const who = describeSystem(weighed[0]!.run.options);
  const operations = held.reduce((sum, { counts: c }) => sum + c.ok + c.fail + c.info, 0);
  const faults = held.reduce((sum, { faults }) => sum + faults.length, 0);
  const passes = [
    held.length > 0 &&
    `held in ${counted(held.length, "run")}, with ${number(operations)} operations and ` +
      counted(faults, "fault"),
    accepted.length > 0 && `showed only accepted findings in ${counted(accepted.length, "run")}`,
  ].filter((text) => text !== false);
  const skipped = doubts.filter(({ run }) => run?.skipped !== undefined).length;
  const reservations = [
    unknown.length > 0 && `${counted(unknown.length, "run is", "runs are")} inconclusive`,
    skipped > 0 && `${counted(skipped, "step")} of the plan did not run`,
    doubts.some(({ run }) => run === undefined) && "its code changed between the runs",
  ].filter((text) => text !== false);
  if (passes.length === 0) return `No run of ${who} held: ${listed(reservations)}.`;
  const rest = reservations.length === 0 ? "" : `, but ${listed(reservations)}`;
  return `${who} ${passes.join(", and ")}${rest}.`;
}

/** States the result. It names no culprit, because a workload's own check may find its own bug. */
function describeResult(
  campaign: Campaign,
  findings: readonly Finding[],
  canary: CanarySummary | undefined,
  doubts: readonly Doubt[],
): string {
  if (campaign.shrinks !== undefined) return describeSearch(campaign, campaign.shrinks);
  const [main, ...others] = findings.filter(({ isAccepted }) => !isAccepted);
  if (main !== undefined) {
    const more = others.length === 0 ? "" : `, and ${counted(others.length, "other finding")}`;
    return `${formatFinding(main)}${more}.`;
  }
  if (canary?.isCaught === false) {
    return `The canary was missed: ${canary.system} is a deliberately buggy store, but the runner ` +
      "found no violation in it. These results are not reliable.";
  }
  if (listFinished(campaign).length === 0) return "Nothing was checked.";
  return describePasses(campaign, doubts);
}

/** Says how much of an unfinished campaign is left. */
function describeRest({ isFinished, budgetMs, usedMs = 0, runs }: Campaign): string {
  if (isFinished) return "";
  if (budgetMs !== undefined) {
    return ` ${formatDuration(Math.max(0, budgetMs - usedMs))} of the budget remaining.`;
  }
  const planned = runs.filter(({ skipped }) => skipped === undefined);
  return ` ${counted(planned.filter(isPending).length, "run")} of ${planned.length} remaining.`;
}

function describeUndecided({ offers = [], undecided = [] }: Campaign): string[] {
  const open = WORKLOADS.filter((workload) =>
    missingFeatures(workload, offers).length > 0 &&
    missingFeatures(workload, [...offers, ...undecided]).length === 0
  );
  return open.length === 0 ? [] : [
    "Not run, because every probe timed out or was told to try again, as by 503: " +
    open.map(({ name }) => name).join(", "),
  ];
}

function listNotes(campaign: Campaign): string[] {
  const { series, runs } = campaign;
  const notes = [...campaign.notes ?? [], ...describeUndecided(campaign)];
  if (series !== undefined) return [...notes, ...describeOmissions(campaign, series)];
  const skipped = runs.filter(({ isInfeasible }) => isInfeasible).map(({ options }) => options);
  return skipped.length === 0 ? notes : [
    ...notes,
    `${
      counted(skipped.length, "run was", "runs were")
    } skipped: the system did not offer the features ` +
    `for ${listWorkloads(skipped).join(", ")}`,
  ];
}

export function summarizeCampaign(campaign: Campaign): CampaignSummary {
  const valid = decideCampaign(campaign);
  const findings = listFindings(campaign);
  const weighed = weighRuns(campaign);
  const done = weighed.map(({ run }) => run.results);
  const count = (wanted: Evidence["outcome"]) =>
    weighed.filter(({ outcome }) => outcome === wanted).length;
  const real = campaign.runs.filter(({ isCanary }) => !isCanary);
  const isSearch = campaign.shrinks !== undefined;
  const [best] = isSearch ? listTrials(campaign) : [];
  const [failed] = best?.failed ?? [];
  const doubts = valid === "unknown" && !isSearch ? listDoubts(campaign) : [];
  const canary = summarizeCanary(campaign);
  return {
    version: 1,
    valid,
    isFinished: campaign.isFinished === true,
    sentence: describeResult(campaign, findings, canary, doubts) + describeRest(campaign),
    system: nameTestedSystem(campaign),
    canary,
    startedAt: campaign.startedAt ?? done[0]?.startedAt,
    elapsedMs: campaign.usedMs ?? 0,
    budgetMs: campaign.budgetMs,
    command: campaign.command,
    versions: Object.assign({}, ...done.map(({ versions }) => versions)),
    runs: {
      held: count("held"),
      accepted: count("accepted"),
      violation: count("violation"),
      unknown: count("unknown"),
      skipped: real.filter(({ skipped }) => skipped !== undefined).length,
      left: real.filter(isPending).length,
    },
    findings,
    against: campaign.baseline?.dir,
    notSeen: listAbsentFindings(campaign),
    shrunk: failed &&
      { command: failed.results.command, runs: best!.failed.length, of: best!.runs.length },
    doubts: isSearch && valid !== false
      ? describeSearchDoubts(campaign)
      : describeDoubts(campaign, doubts),
    notes: listNotes(campaign),
  };
}

/** Returns the marks of a finding, such as "new" and "accepted". */
export function listMarks({ status, isAccepted }: Finding): string[] {
  return [...status ? [status] : [], ...isAccepted ? ["accepted"] : []];
}

/** Returns one line for each finding, including those that were not seen again. */
export function listFindingLines({ findings, notSeen }: CampaignSummary): string[] {
  return [
    ...findings.map((finding) => {
      const marks = listMarks(finding).join(", ");
      return `${formatFinding(finding)} of ${finding.workload} on ${finding.system}` +
        `${marks && ` (${marks})`}: ${formatFaults(finding)}`;
    }),
    ...notSeen.map((absent) => `${formatAbsentFinding(absent)} (${absent.workload})`),
  ];
}

/** Returns a campaign's verdict with its reason. */
export function formatCampaignVerdict({ valid, sentence }: CampaignSummary): string {
  return `Verdict: ${verdictWord(valid).toLowerCase()}. ${sentence}`;
}

function countResults(campaign: Campaign): string {
  if (campaign.series === undefined) {
    const planned = campaign.runs.filter(({ skipped }) => skipped === undefined);
    const expected = planned.filter((run) => isFinished(run) && weighRun(campaign, run).isPass);
    return `${expected.length} of ${planned.length} runs had the expected result`;
  }
  const weighed = weighRuns(campaign);
  const passed = weighed.flatMap(({ checked, anomalies }) =>
    checked.filter((name) => !anomalies.some(({ workload }) => workload === name))
  );
  return `${weighed.filter(({ isPass }) => isPass).length} of ${weighed.length} runs passed. ` +
    `Workloads that passed: ${[...new Set(passed)].join(", ") || "none"}`;
}

/** Returns the lines that end a campaign's output. */
export function formatConclusion(campaign: Campaign, dir: string): string[] {
  const summary = summarizeCampaign(campaign);
  const { shrinks, series, budgetMs, notes: printed = [] } = campaign;
  const resume = campaign.isFinished ? [] : [
    `About ${formatDuration(estimateTimeLeftMs(campaign))} remaining: ` +
    `${nameLauncher()} chaos --resume ${shellQuote(dir)}`,
  ];
  const overview = `  ${dir}/index.html`;
  if (shrinks !== undefined) {
    return [
      ...listTrials(campaign).map((trial) => `  ${describeTrial(trial)}`).reverse(),
      ...summary.doubts,
      ...resume,
      describeSearch(campaign, shrinks),
      ...summary.shrunk ? [`  ${summary.shrunk.command}`] : [],
      overview,
    ];
  }
  const verdict = formatCampaignVerdict(summary);
  const totals = [countResults(campaign), overview];
  // The count of runs would pass for the verdict, although it ignores the steps that are missing.
  const isVerdictLast = budgetMs !== undefined || summary.valid === "unknown";
  return [
    ...summary.notes.filter((note) => !printed.includes(note)),
    ...summary.doubts.map((doubt) =>
      `The ${series ? "series" : "campaign"} is unknown because of ${doubt}`
    ),
    ...listFindingLines(summary),
    ...summary.canary?.isCaught
      ? [
        `The runner caught the ${summary.canary.anomaly} of its canary, a deliberately buggy store.`,
      ]
      : [],
    ...resume,
    ...isVerdictLast ? [...totals, verdict] : [verdict, ...totals],
  ];
}
