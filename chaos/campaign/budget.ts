// The timing of a campaign: how long its runs will take, and how a budget repeats its plan.

import { SEED_CYCLE } from "../options.ts";
import {
  type Campaign,
  hadExpectedResult,
  isPending,
  listFinished,
  type PlannedRun,
} from "./campaign.ts";

/** Time that a run is assumed to take beyond its limit, until a run has been measured. */
const OVERHEAD_GUESS_MS = 8000;

/** Returns the time that each finished run took beyond its limit. */
function listOverheadsMs({ runs }: Campaign): number[] {
  return runs.flatMap(({ tookMs, options }) =>
    tookMs === undefined ? [] : [tookMs - options.timeLimitMs]
  );
}

/** Returns the rest of the budget, or else an estimate for the runs that are left. */
export function estimateTimeLeftMs(campaign: Campaign): number {
  const { budgetMs, usedMs = 0, runs, jobs = 1 } = campaign;
  if (budgetMs !== undefined) return Math.max(0, budgetMs - usedMs);
  const overheadsMs = listOverheadsMs(campaign);
  const meanMs = overheadsMs.length === 0
    ? OVERHEAD_GUESS_MS
    : overheadsMs.reduce((sum, one) => sum + one) / overheadsMs.length;
  const totalMs = runs.filter(isPending)
    .reduce((sum, { options }) => sum + options.timeLimitMs + meanMs, 0);
  return Math.max(0, totalMs / jobs);
}

/**
 * Returns whether a run can end within the budget. It is assumed to exceed its time limit as much as
 * any attempt at its step has, or any run at all if it is the first attempt.
 */
export function fitsBudget(campaign: Campaign, { step, options }: PlannedRun): boolean {
  if (campaign.budgetMs === undefined) return true;
  const own = listOverheadsMs({ ...campaign, runs: campaign.runs.filter((r) => r.step === step) });
  const overheadMs = Math.max(0, ...own.length > 0 ? own : listOverheadsMs(campaign));
  return options.timeLimitMs + overheadMs <= estimateTimeLeftMs(campaign);
}

export function findUnusedSeed({ runs }: Campaign): number {
  return runs.reduce((highest, { options }) => Math.max(highest, options.seed), 0) + 1;
}

/** Returns another run, with a new seed, of each feasible step. Those that have not held are first. */
export function planRound(campaign: Campaign): PlannedRun[] {
  const { runs, seed } = campaign;
  const finished = listFinished(campaign);
  // A system that has never served a call would fail in the same way all night.
  if (finished.length > 0 && finished.every(({ results }) => results.counts.ok === 0)) return [];
  const infeasible = new Set(runs.filter((run) => run.isInfeasible).map(({ step }) => step));
  const held = new Set(finished.filter(hadExpectedResult).map(({ step }) => step));
  const round = runs.reduce((highest, run) => Math.max(highest, run.round ?? 0), 0) + 1;
  // Each step goes through all the settings that seeds choose, whatever the number of steps.
  let offset = findUnusedSeed(campaign) - seed;
  while ((offset - round) % SEED_CYCLE !== 0) offset++;
  return runs
    .filter((run) => !run.isCanary && !run.round && !run.isRetry && !infeasible.has(run.step))
    .sort((a, b) => Number(held.has(a.step)) - Number(held.has(b.step)))
    .map(({ options, step }) => ({
      options: { ...options, seed: options.seed + offset },
      isCanary: false,
      step,
      round,
    }));
}
