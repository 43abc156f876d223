// The state of a campaign, which is a sequence of chaos runs.
//
// Every command line is a plan for a campaign: a single run, a list of workloads and nemeses, the
// default series, or the search of `--shrink`. The plan has steps, and each run is an attempt at one
// step. The state is plain data, so that an interrupted campaign can be resumed from a file.

import { hidePasswords } from "../base/secrets.ts";
import type { RunResults } from "../check/run_record.ts";
import { hideEnvironment, nameSystem, type RunOptions } from "../options.ts";
import type { Feature } from "../types.ts";
import type { FindingName } from "./finding_name.ts";
import type { SeriesPlan } from "./series.ts";

/** A finding of an earlier campaign of the same system. */
export interface KnownFinding extends Omit<FindingName, "system"> {
  /** The combinations of nemeses under which it was found. */
  readonly nemeses: readonly string[];
  /** The start of the last campaign that found it. */
  readonly lastSeenAt?: string | undefined;
}

/** What a campaign keeps of the earlier campaigns that `--against` names. */
export interface Baseline {
  /** The folder of the latest of them. */
  readonly dir: string;
  readonly findings: readonly KnownFinding[];
}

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
  /** Features whose probes have only been rejected or timed out. Each run probes them again. */
  undecided?: readonly Feature[];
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
  /** The workload in which the report had that anomaly. */
  readonly shrinksIn?: string;
  baseline?: Baseline;
  /** The file of `--accept`, and its entries for the campaign's system. */
  accepted?: { readonly file: string; readonly findings: readonly FindingName[] };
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
  /** True if the step has gained a workload since this attempt, and so must hold again. */
  isSuperseded?: boolean;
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

const CANARY_STEP = -1;

/**
 * Plans a short run of a buggy system, with the load and the nemesis that expose its bug. The canary
 * tests the runner, so it takes only the seed from the user.
 */
function planCanary(system: string, seed: number): PlannedRun {
  return {
    isCanary: true,
    step: CANARY_STEP,
    options: {
      system,
      seed,
      workload: "register",
      nemeses: system === "wrong-unsynced" ? ["kill-all"] : [],
      nodes: 3,
      concurrency: 10,
      keys: 5,
      rate: 300,
      clients: "mixed",
      net: "proxy",
      expect: [],
      timeLimitMs: 6000,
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
  const canaries = canary === "none" ? [] : [planCanary(canary, seed)];
  return { version: 1, seed, ...settings, runs: [...canaries, ...planSteps(runs)] };
}

/** Returns the campaign without the secrets in its commands and URLs. */
export function hidePlanSecrets(campaign: Campaign): Campaign {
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

/** Returns the first attempt at each step, from which a budget plans the others. */
export function listSteps({ runs }: Campaign): PlannedRun[] {
  return runs.filter((run) => !run.isCanary && !run.round && !run.isRetry && !run.isSuperseded);
}

export function nameTestedSystem({ runs }: Campaign): string {
  return nameSystem(runs.find(({ isCanary }) => !isCanary)!.options);
}
