// The state of a campaign, which is a sequence of chaos runs, and the rule for its verdict.
//
// Every command line is a plan for a campaign: a single run, a list of workloads and nemeses, the
// default series, or the search of `--shrink`. The plan has steps, and each run is an attempt at one
// step. The state is plain data, so that an interrupted campaign can be resumed from a file.

import { hidePasswords } from "../base/secrets.ts";
import { BYPASS_CHECK } from "../check/bypass.ts";
import { CLIENT_BYPASS_CHECK } from "../check/client_bypass.ts";
import type { RunResults } from "../check/run_record.ts";
import type { Valid } from "../check/verdict.ts";
import { hideEnvironment, type RunOptions } from "../options.ts";
import type { Feature } from "../types.ts";
import type { Baseline } from "./baseline.ts";
import type { SeriesPlan } from "./series.ts";

/** Contents of `campaign.json`, except for the runs' `results`. */
export interface Campaign {
  readonly version: 1;
  readonly seed: number;
  /** Runs in execution order. The canary, if any, is first. */
  runs: PlannedRun[];
  /** If true, the system's features decide which workloads run. */
  readonly byOffers?: boolean;
  /** Features of the system, once they are known. */
  offers?: readonly Feature[];
  /** The command line, without its secrets. */
  readonly command?: string;
  readonly startedAt?: string;
  /** Number of runs that may be in progress. Default: 1. */
  jobs?: number;
  /** Time for which the plan is repeated. */
  readonly budgetMs?: number;
  /** Time that the campaign has run for, without its interruptions. */
  usedMs?: number;
  /** What the default series is planned from, if the runs are that series. */
  readonly series?: SeriesPlan;
  /** The anomaly to repeat, if the runs try subsets of the first run's faults. */
  readonly shrinks?: string;
  /** The findings of the campaign that `--against` names. */
  baseline?: Baseline;
  /** Sentences about what the campaign does not test. */
  notes?: string[];
  /** True once no run is left to start or to resume. */
  isFinished?: boolean;
}

export interface PlannedRun {
  options: RunOptions;
  /** True if the system is deliberately buggy, so that a violation is the expected result. */
  readonly isCanary: boolean;
  /** Number of the plan's step that the run attempts. */
  readonly step: number;
  /** Number of times that a budget had repeated the plan before. Default: 0. */
  readonly round?: number;
  /** True for the second, longer attempt after a run that observed too little. */
  readonly isRetry?: boolean;
  /** Reason why the run does not take place. */
  skipped?: string;
  /** True if the run's step is impossible with this system or machine, and so need not hold. */
  isInfeasible?: boolean;
  /** The report's directory, relative to the campaign's folder, once the run has started. */
  path?: string;
  /** The run's start, which tells its report from that of another run in the same directory. */
  startedAt?: string;
  /** Duration of the run, including the system's start and the report. */
  tookMs?: number;
  results?: RunResults;
}

export type FinishedRun = PlannedRun & { readonly results: RunResults };

const CANARY_TIME_LIMIT_MS = 6000;
const CANARY_STEP = -1;

/** Plans a short run of a buggy system, with the nemesis that exposes its bug. */
function planCanary(system: string, options: RunOptions): PlannedRun {
  const { ready: _1, leader: _2, maelstrom: _3, consistency: _4, faults: _5, ...paced } = options;
  const { faultMs: _6, quietMs: _7, schedule: _8, availability: _9, partitions: _10, ...rest } =
    paced;
  const { readReplicas: _11, choosesWorkloads: _12, settings: _13, ...placed } = rest;
  const { sites: _14, edges: _15, ...own } = placed;
  return {
    isCanary: true,
    step: CANARY_STEP,
    options: {
      ...own,
      system,
      workload: "register",
      nemeses: system === "wrong-unsynced" ? ["kill-all"] : [],
      nodes: 3,
      rate: Math.max(options.rate, 200),
      net: "proxy",
      expect: [],
      clients: "mixed",
      timeLimitMs: CANARY_TIME_LIMIT_MS,
    },
  };
}

/** Makes each of `runs` a step. */
export function planSteps(runs: readonly RunOptions[]): PlannedRun[] {
  return runs.map((options, step) => ({ options, isCanary: false, step }));
}

/** @param canary the name of a buggy system, or "none" */
export function planCampaign(
  runs: readonly RunOptions[],
  seed: number,
  canary: string,
  settings: Omit<Campaign, "version" | "seed" | "runs"> = {},
): Campaign {
  const canaries = canary === "none" ? [] : [planCanary(canary, runs[0]!)];
  return { version: 1, seed, ...settings, runs: [...canaries, ...planSteps(runs)] };
}

/** Returns the campaign without the secrets in its commands and URLs. */
export function hideSecrets(campaign: Campaign): Campaign {
  const { series } = campaign;
  const hidden: Campaign = {
    ...campaign,
    runs: campaign.runs.map((run) => ({ ...run, options: hideEnvironment(run.options) })),
    ...series && { series: { ...series, base: hideEnvironment(series.base) } },
  };
  return JSON.parse(hidePasswords(JSON.stringify(hidden)));
}

/** Returns whether a run has a verdict. An interrupted run has none, unless it found a violation. */
export function isFinished(run: PlannedRun): run is FinishedRun {
  return run.results !== undefined && (!run.results.interrupted || run.results.valid === false);
}

export function isPending(run: PlannedRun): boolean {
  return !isFinished(run) && run.skipped === undefined;
}

/** Returns the finished runs of the system under test, which excludes the canary. */
export function listFinished({ runs }: Campaign): FinishedRun[] {
  return runs.filter(isFinished).filter(({ isCanary }) => !isCanary);
}

export function skipRun(run: PlannedRun, reason: string): void {
  run.skipped = reason;
  delete run.results;
}

export function listWorkloads(runs: readonly Pick<RunOptions, "workload">[]): string[] {
  return [...new Set(runs.flatMap(({ workload }) => workload.split("+")))];
}

/** Returns whether the run had the expected result: a violation for a canary, otherwise a pass. */
export function hadExpectedResult({ isCanary, results }: PlannedRun): boolean {
  return results?.valid === !isCanary;
}

/** Returns whether a run saw something go wrong, which no other run can make up for. */
export function hasSymptom({ problem, crashed, gates }: RunResults): boolean {
  return problem !== undefined || crashed === true ||
    gates.some(({ name, passed, isSymptom }) => !passed && (isSymptom || name === BYPASS_CHECK));
}

function avoidsClientProxy({ results }: FinishedRun): boolean {
  return results.gates.some(({ name }) => name === CLIENT_BYPASS_CHECK);
}

/**
 * Returns the runs that keep a campaign without a violation from holding: each run with a symptom,
 * and one attempt at each feasible step that has not been tested with the expected result.
 */
export function listDoubts({ runs }: Campaign): PlannedRun[] {
  return [...Map.groupBy(runs, ({ step }) => step).values()].flatMap((attempts) => {
    const feasible = attempts.filter(({ isInfeasible }) => !isInfeasible);
    const alarming = feasible.filter(isFinished)
      .filter(({ results }) => results.valid === "unknown" && hasSymptom(results));
    if (alarming.length > 0) return alarming;
    if (feasible.length < attempts.length) return [];
    // The other attempts avoided the proxy too, even if they made too few writes to prove it.
    const bypassing = attempts.filter(isFinished).findLast(avoidsClientProxy);
    if (bypassing !== undefined) return [bypassing];
    if (attempts.some(hadExpectedResult)) return [];
    return [attempts.findLast(isFinished) ?? attempts[0]!];
  });
}

/** Returns whether a run found `anomaly`. */
export function hasAnomaly({ results }: FinishedRun, anomaly: string): boolean {
  return results.valid === false && Object.hasOwn(results.anomalies?.counts ?? {}, anomaly);
}

/** Combines the verdicts of all runs. A violation always decides. */
export function decideCampaign(campaign: Campaign): Valid {
  const { shrinks, runs } = campaign;
  const finished = listFinished(campaign);
  // A search that fails to repeat a violation has not shown that the system is correct.
  if (shrinks !== undefined) {
    return finished.some((run) => hasAnomaly(run, shrinks)) ? false : "unknown";
  }
  if (finished.some(({ results }) => results.valid === false)) return false;
  const isComplete = campaign.isFinished && !runs.some(isPending) &&
    finished.some(hadExpectedResult);
  return isComplete && listDoubts(campaign).length === 0 ? true : "unknown";
}
