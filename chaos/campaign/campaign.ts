// Planning and bookkeeping for a campaign, which is a sequence of chaos runs.
//
// The plan is saved next to the reports so that an interrupted campaign can be resumed. The first
// run is a canary: a deliberately buggy system that the checker must catch for the campaign to
// pass.

import type { RunOptions } from "../options.ts";
import { hidePasswords } from "../base/secrets.ts";
import { hideEnvironment, runName } from "../options.ts";
import type { RunResults } from "../check/run_record.ts";
import type { Valid } from "../check/verdict.ts";

/** Contents of `campaign.json`. */
export interface CampaignPlan {
  readonly version: 1;
  readonly seed: number;
  /** Runs in execution order. The canary, if any, is first. */
  readonly runs: readonly PlannedRun[];
  /** If true, runs whose workload needs a feature that the system lacks are skipped. */
  readonly byOffers?: boolean;
}

export interface PlannedRun {
  readonly options: RunOptions;
  /** True if the system is deliberately buggy, so that a violation is the expected result. */
  readonly isCanary: boolean;
}

export interface FinishedRun {
  readonly planned: PlannedRun;
  readonly results: RunResults;
}

const PLAN_FILE = "campaign.json";
const CANARY_TIME_LIMIT_MS = 6000;

/** Plans a short run of a buggy system, with the nemesis that exposes its bug. */
function canaryRun(system: string, options: RunOptions): PlannedRun {
  const { ready: _1, leader: _2, maelstrom: _3, consistency: _4, faults: _5, ...paced } = options;
  const { faultMs: _6, quietMs: _7, schedule: _8, availability: _9, partitions: _10, ...rest } =
    paced;
  const { readReplicas: _11, choosesWorkloads: _12, settings: _13, sites: _14, ...own } = rest;
  return {
    isCanary: true,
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

export function planCampaign(
  runs: readonly RunOptions[],
  seed: number,
  canary: string,
  byOffers = false,
): CampaignPlan {
  const planned = runs.map((options) => ({ options, isCanary: false }));
  return {
    version: 1,
    seed,
    byOffers,
    runs: canary === "none" ? planned : [canaryRun(canary, runs[0]!), ...planned],
  };
}

/** Returns the plan without the values of environment variables and the passwords in URLs. */
export function hideSecrets(plan: CampaignPlan): CampaignPlan {
  const runs = plan.runs.map((run) => ({ ...run, options: hideEnvironment(run.options) }));
  return JSON.parse(hidePasswords(JSON.stringify({ ...plan, runs })));
}

export function savePlan(plan: CampaignPlan, dir: string): void {
  Deno.mkdirSync(dir, { recursive: true });
  Deno.writeTextFileSync(`${dir}/${PLAN_FILE}`, JSON.stringify(plan, undefined, 2) + "\n");
}

/** Reads the plan in `dir`. Throws if the file is unreadable or has an unknown version. */
export function loadPlan(dir: string): CampaignPlan {
  const path = `${dir}/${PLAN_FILE}`;
  let plan: CampaignPlan;
  try {
    plan = JSON.parse(Deno.readTextFileSync(path));
  } catch (cause) {
    throw new Error(`Cannot resume: ${path} is missing or unreadable`, { cause });
  }
  if (plan.version !== 1) {
    throw new Error(`Cannot resume ${path}: unsupported version ${plan.version}`);
  }
  return plan;
}

/** Returns the saved results of a completed run, or undefined if the run must be (re)executed. */
export function loadResults(dir: string, { options }: PlannedRun): RunResults | undefined {
  try {
    const results: RunResults = JSON.parse(
      Deno.readTextFileSync(`${dir}/${runName(options)}/results.json`),
    );
    return results.interrupted && results.valid !== false ? undefined : results;
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound || cause instanceof SyntaxError) return undefined;
    throw cause;
  }
}

/** Returns whether the run had the expected result: a violation for a canary, otherwise a pass. */
export function hadExpectedResult({ planned, results }: FinishedRun): boolean {
  return planned.isCanary ? results.valid === false : results.valid === true;
}

/** Combines the verdicts of all runs. A missed canary turns a pass into "unknown". */
export function campaignVerdict(finished: readonly FinishedRun[], planned: number): Valid {
  const real = finished.filter((one) => !one.planned.isCanary);
  if (real.some(({ results }) => results.valid === false)) return false;
  return finished.length === planned && finished.every(hadExpectedResult) ? true : "unknown";
}

/** Estimates the remaining time from the time limits plus the mean overhead of completed runs. */
export function timeLeftMs(
  left: readonly PlannedRun[],
  done: readonly { readonly timeLimitMs: number; readonly tookMs: number }[],
): number {
  const beyondMs = done.length === 0
    ? 8000
    : done.reduce((sum, { timeLimitMs, tookMs }) => sum + tookMs - timeLimitMs, 0) / done.length;
  return left.reduce((sum, { options }) => sum + options.timeLimitMs + beyondMs, 0);
}
