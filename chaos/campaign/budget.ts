// The timing of a campaign: how long its runs will take, and how a budget repeats its plan.

import { counted, formatDuration } from "../base/numbers.ts";
import { SEED_CYCLE } from "../options.ts";
import { type Campaign, isPending, listFinished, listSteps, type PlannedRun } from "./campaign.ts";
import { listPassedSteps, weighRuns } from "./evidence.ts";
import { awaitsFirstProbe } from "./probes.ts";

/** Time that a run is assumed to take beyond its limit, until a run has been measured. */
const OVERHEAD_GUESS_MS = 8000;

/** Returns the time that each finished run took beyond its limit. */
function listOverheadsMs({ runs }: Campaign): number[] {
  return runs.flatMap(({ tookMs, options }) =>
    tookMs === undefined ? [] : [tookMs - options.timeLimitMs]
  );
}

function estimateRunsMs(campaign: Campaign, runs: readonly PlannedRun[]): number {
  // A violation ends a run early, which says nothing about the other runs.
  const overheadsMs = listOverheadsMs(campaign).filter((overheadMs) => overheadMs >= 0);
  const meanMs = overheadsMs.length === 0
    ? OVERHEAD_GUESS_MS
    : overheadsMs.reduce((sum, one) => sum + one) / overheadsMs.length;
  const totalMs = runs.reduce((sum, { options }) => sum + options.timeLimitMs + meanMs, 0);
  return totalMs / Math.max(1, Math.min(campaign.jobs ?? 1, runs.length));
}

/** Returns the rest of the budget, or else an estimate for the runs that are left. */
export function estimateTimeLeftMs(campaign: Campaign): number {
  const { budgetMs, usedMs = 0, runs } = campaign;
  if (budgetMs !== undefined) return Math.max(0, budgetMs - usedMs);
  return estimateRunsMs(campaign, runs.filter(isPending));
}

/** Returns the time in which the campaign, from its start, can attempt each step once. */
export function estimatePlanMs(campaign: Campaign): number {
  const left = campaign.runs.filter((run) => !run.round && !run.results && !run.isInfeasible);
  return (campaign.usedMs ?? 0) + estimateRunsMs(campaign, left);
}

/** Returns whether a budget may still add runs to the plan. */
export function isRepeating({ budgetMs, isFinished }: Campaign): boolean {
  return budgetMs !== undefined && !isFinished;
}

/** Tells the user how long the plan needs, and warns once if the budget looks too short for it. */
export class BudgetAdvisor {
  readonly #campaign: Campaign;
  readonly #print: (line: string) => void;
  #hasWarned = false;

  constructor(campaign: Campaign, print: (line: string) => void) {
    this.#campaign = campaign;
    this.#print = print;
  }

  /** A search has no plan that it must complete. */
  get #isOpen(): boolean {
    const campaign = this.#campaign;
    return isRepeating(campaign) && campaign.shrinks === undefined &&
      listSteps(campaign).some(isPending);
  }

  announce(): void {
    if (!this.#isOpen) return;
    const steps = listSteps(this.#campaign).filter(({ isInfeasible }) => !isInfeasible);
    const needed = formatDuration(estimatePlanMs(this.#campaign));
    this.#print(`The plan has ${counted(steps.length, "step")}, and needs about ${needed}.`);
    this.review();
  }

  review(): void {
    const { budgetMs = Infinity } = this.#campaign;
    if (this.#hasWarned || !this.#isOpen) return;
    const neededMs = estimatePlanMs(this.#campaign);
    if (neededMs <= budgetMs) return;
    this.#hasWarned = true;
    this.#print(
      `The budget of ${formatDuration(budgetMs)} is probably too short: the campaign holds only ` +
        `if each step has run, which takes about ${formatDuration(neededMs)}.`,
    );
  }
}

/** Returns the prefix of the run with this `number`, such as "[2/10, 3 min left] ". */
export function formatProgress(campaign: Campaign, number: number): string {
  const { runs, budgetMs, series } = campaign;
  const left = `${formatDuration(estimateTimeLeftMs(campaign))} left`;
  if (budgetMs !== undefined) {
    const failed = weighRuns(campaign).filter(({ outcome }) => outcome === "violation");
    return `[${number}, ${failed.length} with a violation, ${left}] `;
  }
  if (runs.length === 1) return "";
  // The probe decides how many runs a series has.
  if (series !== undefined && awaitsFirstProbe(campaign)) return `[${number}] `;
  return `[${number}/${runs.filter(({ skipped }) => skipped === undefined).length}, ${left}] `;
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
  const held = listPassedSteps(campaign);
  const round = runs.reduce((highest, run) => Math.max(highest, run.round ?? 0), 0) + 1;
  // Each step goes through all the settings that seeds choose, whatever the number of steps.
  let offset = findUnusedSeed(campaign) - seed;
  while ((offset - round) % SEED_CYCLE !== 0) offset++;
  return listSteps(campaign)
    .filter(({ step }) => !infeasible.has(step))
    .sort((a, b) => Number(held.has(a.step)) - Number(held.has(b.step)))
    .map(({ options, step }) => ({
      options: { ...options, seed: options.seed + offset },
      isCanary: false,
      step,
      round,
    }));
}
