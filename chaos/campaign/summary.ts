// Summarizes a campaign once, for `findings.json`, the overview page, the terminal and CI.

import { counted, formatDuration, number } from "../base/numbers.ts";
import type { Valid } from "../check/verdict.ts";
import { runName, shellQuote, stepName } from "../options.ts";
import { describeSystem, listed } from "../report/format.ts";
import {
  type Campaign,
  decideCampaign,
  hadExpectedResult,
  isFinished,
  isPending,
  listDoubts,
  listFinished,
  listWorkloads,
  type PlannedRun,
} from "./campaign.ts";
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

/** Contents of `findings.json`. */
export interface CampaignSummary {
  readonly version: 1;
  readonly valid: Valid;
  readonly isFinished: boolean;
  readonly sentence: string;
  readonly startedAt: string | undefined;
  readonly elapsedMs: number;
  readonly budgetMs: number | undefined;
  readonly command: string | undefined;
  readonly versions: Readonly<Record<string, string>>;
  /** Number of runs by their state, without the canary. */
  readonly runs: Readonly<Record<"held" | "violation" | "unknown" | "skipped" | "left", number>>;
  readonly findings: readonly Finding[];
  /** The folder of the earlier campaign that the findings are compared with. */
  readonly against: string | undefined;
  readonly notSeen: readonly AbsentFinding[];
  /** The command with the fewest faults that repeated the anomaly of `--shrink`. */
  readonly shrunk: { command: string; runs: number; of: number } | undefined;
  /** Sentences about the runs that keep the campaign from holding. */
  readonly doubts: readonly string[];
  /** Sentences about the cases that were not tested. */
  readonly notes: readonly string[];
}

function describeDoubt({ options, results, skipped, isCanary }: PlannedRun): string {
  if (skipped !== undefined) return `${stepName(options)}: it did not run, because ${skipped}`;
  const reason = isCanary ? "the canary was missed" : results!.reason;
  return `${results!.name ?? runName(options)}: ${reason}`;
}

function describeSearch(campaign: Campaign, anomaly: string): string {
  const [best] = listTrials(campaign, anomaly);
  const name = formatAnomalyName(anomaly);
  return best?.failed.length
    ? `${name} recurred ${describeTrial(best)}.`
    : `${name} did not recur in ${counted(listFinished(campaign).length, "run")}.`;
}

/** States the result. It names no culprit, because a workload's own check may find its own bug. */
function describeResult(campaign: Campaign, findings: readonly Finding[], valid: Valid): string {
  if (campaign.shrinks !== undefined) return describeSearch(campaign, campaign.shrinks);
  const [main, ...others] = findings;
  if (main !== undefined) {
    const more = others.length === 0 ? "" : `, and ${counted(others.length, "other finding")}`;
    return `${formatFinding(main)}${more}.`;
  }
  const canary = campaign.runs.filter(isFinished).find(({ isCanary }) => isCanary);
  if (canary !== undefined && !hadExpectedResult(canary)) {
    return `The canary was missed: ${canary.options.system} is deliberately buggy, but its ` +
      `verdict was ${canary.results.valid}. These results are not reliable.`;
  }
  const done = listFinished(campaign).map(({ results }) => results);
  if (done.length === 0) return "Nothing was checked.";
  const who = listed([...new Set(done.map(({ options }) => describeSystem(options)))]);
  const operations = done.reduce(
    (sum, { counts }) => sum + counts.ok + counts.fail + counts.info,
    0,
  );
  const faults = done.reduce((sum, { faults }) => sum + faults.length, 0);
  const scale = `${counted(done.length, "run")}, ${number(operations)} operations and ` +
    counted(faults, "fault");
  if (valid === true) {
    const caught = canary ? " The canary, a deliberately buggy system, was caught." : "";
    return `${who} held in ${scale}.${caught}`;
  }
  const unknown = listDoubts(campaign).filter(isFinished).length;
  const reservation = unknown > 0
    ? `, but ${counted(unknown, "run is", "runs are")} inconclusive`
    : campaign.isFinished
    ? ", but part of the plan did not run"
    : "";
  return `${who} showed no violation in ${scale}${reservation}.`;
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

function listNotes(campaign: Campaign): string[] {
  const { series, notes = [], runs } = campaign;
  if (series !== undefined) return [...notes, ...describeOmissions(campaign, series)];
  const skipped = runs.filter(({ isInfeasible }) => isInfeasible).map(({ options }) => options);
  return skipped.length === 0 ? notes : [
    ...notes,
    `${counted(skipped.length, "run was", "runs were")} skipped: the system lacks the features ` +
    `for ${listWorkloads(skipped).join(", ")}`,
  ];
}

export function summarizeCampaign(campaign: Campaign): CampaignSummary {
  const valid = decideCampaign(campaign);
  const findings = listFindings(campaign);
  const done = listFinished(campaign).map(({ results }) => results);
  const count = (wanted: Valid) => done.filter(({ valid }) => valid === wanted).length;
  const real = campaign.runs.filter(({ isCanary }) => !isCanary);
  const [best] = campaign.shrinks === undefined ? [] : listTrials(campaign, campaign.shrinks);
  const [failed] = best?.failed ?? [];
  const hasDoubts = valid === "unknown" && campaign.shrinks === undefined;
  return {
    version: 1,
    valid,
    isFinished: campaign.isFinished === true,
    sentence: describeResult(campaign, findings, valid) + describeRest(campaign),
    startedAt: campaign.startedAt ?? done[0]?.startedAt,
    elapsedMs: campaign.usedMs ?? 0,
    budgetMs: campaign.budgetMs,
    command: campaign.command,
    versions: Object.assign({}, ...done.map(({ versions }) => versions)),
    runs: {
      held: count(true),
      violation: count(false),
      unknown: count("unknown"),
      skipped: real.filter(({ skipped }) => skipped !== undefined).length,
      left: real.filter(isPending).length,
    },
    findings,
    against: campaign.baseline?.dir,
    notSeen: listAbsentFindings(campaign, findings),
    shrunk: failed &&
      { command: failed.results.command, runs: best!.failed.length, of: best!.runs.length },
    doubts: hasDoubts ? listDoubts(campaign).filter((r) => !isPending(r)).map(describeDoubt) : [],
    notes: listNotes(campaign),
  };
}

/** Returns one line for each finding, including those that were not seen again. */
export function listFindingLines({ findings, notSeen }: CampaignSummary): string[] {
  return [
    ...findings.map((finding) =>
      `${formatFinding(finding)} of ${finding.workload}` +
      `${finding.status === undefined ? "" : ` (${finding.status})`}: ${formatFaults(finding)}`
    ),
    ...notSeen.map((absent) => `${formatAbsentFinding(absent)} (${absent.workload})`),
  ];
}

function countResults(campaign: Campaign): string {
  if (campaign.series === undefined) {
    const planned = campaign.runs.filter(({ skipped }) => skipped === undefined);
    const expected = planned.filter(hadExpectedResult);
    return `${expected.length} of ${planned.length} runs had the expected result`;
  }
  const done = listFinished(campaign);
  const passed = done.flatMap(({ results: { valid, passed, options } }) =>
    passed ?? (valid === true ? listWorkloads([options]) : [])
  );
  return `${done.filter(hadExpectedResult).length} of ${done.length} runs passed. ` +
    `Workloads that passed: ${[...new Set(passed)].join(", ") || "none"}`;
}

/** Returns the lines that end a campaign's output. */
export function formatConclusion(campaign: Campaign, dir: string): string[] {
  const summary = summarizeCampaign(campaign);
  const { shrinks, series, budgetMs, notes: printed = [] } = campaign;
  const left = budgetMs === undefined
    ? campaign.runs.filter(isPending).length
    : formatDuration(Math.max(0, budgetMs - summary.elapsedMs));
  const resume = campaign.isFinished ? "" : `, ${left} remaining: --resume ${shellQuote(dir)}`;
  const overview = `  ${dir}/index.html`;
  if (shrinks !== undefined) {
    return [
      ...listTrials(campaign, shrinks).map((trial) => `  ${describeTrial(trial)}`).reverse(),
      describeSearch(campaign, shrinks).slice(0, -1) + (resume || "."),
      ...summary.shrunk ? [`  ${summary.shrunk.command}`] : [],
      overview,
    ];
  }
  return [
    ...summary.notes.filter((note) => !printed.includes(note)),
    ...summary.doubts.map((doubt) =>
      `The ${series ? "series" : "campaign"} is unknown because of ${doubt}`
    ),
    ...listFindingLines(summary),
    countResults(campaign) + resume,
    overview,
  ];
}
