// Executes the runs of a campaign, up to `jobs` at a time, until its plan or its budget is used.
//
// The runner is the same for every plan. The rules of the series (`series_rules.ts`), a budget
// (`budget.ts`) and `--shrink` (`shrink.ts`) only amend the list of runs.

import { formatDuration } from "../base/numbers.ts";
import type { RunResults } from "../check/run_record.ts";
import type { RunOptions } from "../options.ts";
import type { ProbeHooks } from "../run/prepare.ts";
import type { Feature } from "../types.ts";
import { findWorkload, missingFeatures } from "../workloads/mod.ts";
import { estimateTimeLeftMs, fitsBudget, planRound } from "./budget.ts";
import {
  type Campaign,
  type FinishedRun,
  isFinished,
  isPending,
  listFinished,
  type PlannedRun,
  skipRun,
} from "./campaign.ts";
import { type SeriesHooks, SeriesRules } from "./series_rules.ts";
import { planTrial } from "./shrink.ts";

/** How to execute one planned run. */
export interface Attempt extends ProbeHooks {
  /** The planned options, adapted to what earlier runs have shown. */
  readonly options: RunOptions;
  /** The campaign's progress, such as "[2/10, 3 min left] ". */
  readonly progress: string;
  /** Aborted if the campaign no longer needs the run. */
  readonly cancelled: AbortSignal;
}

export interface CampaignHooks extends SeriesHooks {
  /** Executes one run. A run that crashes has the verdict "unknown". */
  run(planned: PlannedRun, attempt: Attempt): Promise<RunResults>;
  /** Called when a run has ended, and the plan has been amended. */
  onRunEnd(): void;
  /** Interrupts the campaign, which can then be resumed. */
  readonly signal: AbortSignal;
  now(): number;
}

class Runner {
  readonly #campaign: Campaign;
  readonly #hooks: CampaignHooks;
  readonly #series: SeriesRules | undefined;
  readonly #originMs: number;
  readonly #running = new Map<PlannedRun, Promise<PlannedRun>>();
  /** The runs that this process has started. One that loses its host is left for `--resume`. */
  readonly #started = new Set<PlannedRun>();
  readonly #cancel = new AbortController();

  constructor(campaign: Campaign, hooks: CampaignHooks) {
    this.#campaign = campaign;
    this.#hooks = hooks;
    this.#series = campaign.series && new SeriesRules(campaign, campaign.series, hooks);
    this.#originMs = hooks.now() - (campaign.usedMs ?? 0);
  }

  async run(): Promise<void> {
    this.#series?.begin();
    try {
      for (this.#startRuns(); this.#running.size > 0; this.#startRuns()) {
        const run = await Promise.race(this.#running.values());
        this.#running.delete(run);
        await this.#review(run as FinishedRun);
      }
    } finally {
      this.#cancel.abort();
      await Promise.allSettled(this.#running.values());
    }
    this.#finish();
  }

  #readClock(): void {
    this.#campaign.usedMs = Math.round(this.#hooks.now() - this.#originMs);
  }

  #startRuns(): void {
    this.#readClock();
    while (!this.#hooks.signal.aborted && !this.#cancel.signal.aborted && this.#hasFreeJob()) {
      const next = this.#chooseNext();
      if (next === undefined) return;
      this.#started.add(next);
      this.#running.set(next, this.#execute(next));
    }
  }

  #hasFreeJob(): boolean {
    const { jobs = 1, series, shrinks } = this.#campaign;
    const running = [...this.#running.keys()];
    // The first run of a series finds out whether the system works at all. Each run of a search
    // depends on the last. Only the proxy gives each run a network of its own.
    const runsAlone = this.#needsProbe() || shrinks !== undefined ||
      series !== undefined && listFinished(this.#campaign).length === 0 ||
      running.some(({ isCanary, options }) => isCanary || options.net !== "proxy");
    return running.length < (runsAlone ? 1 : jobs);
  }

  #needsProbe(): boolean {
    return this.#campaign.byOffers === true && this.#campaign.offers === undefined;
  }

  /** Returns the first waiting run that fits the budget. A budget then adds runs to the plan. */
  #chooseNext(): PlannedRun | undefined {
    const campaign = this.#campaign;
    const fits = (run: PlannedRun) => fitsBudget(campaign, run);
    for (const run of campaign.runs) {
      if (!isPending(run) || this.#started.has(run)) continue;
      this.#series?.checkFeasibility(run);
      if (isPending(run) && fits(run)) return run;
    }
    if (campaign.budgetMs === undefined || campaign.isFinished) return undefined;
    const more = campaign.shrinks === undefined
      ? planRound(campaign)
      : planTrial(campaign, campaign.shrinks);
    const added = more.filter(fits);
    campaign.runs.push(...added);
    return added[0];
  }

  async #execute(run: PlannedRun): Promise<PlannedRun> {
    const isProbe = this.#needsProbe() && !run.isCanary;
    const startMs = this.#hooks.now();
    run.results = await this.#hooks.run(run, {
      options: run.isCanary ? run.options : this.#series?.adapt(run.options) ?? run.options,
      progress: this.#formatProgress(isProbe),
      cancelled: this.#cancel.signal,
      ...isProbe && { onOffers: (offers) => this.#learnOffers(run, offers) },
      isProbed: this.#series !== undefined && this.#campaign.byOffers && !isProbe && !run.isCanary,
    });
    if (isFinished(run)) run.tookMs = Math.round(this.#hooks.now() - startMs);
    return run;
  }

  #formatProgress(isProbe: boolean): string {
    const { runs, budgetMs, series } = this.#campaign;
    const number = runs.filter((run) => isFinished(run) || this.#started.has(run)).length;
    if (runs.length === 1 && budgetMs === undefined) return "";
    // The probe decides how many runs a series has.
    if (isProbe && series !== undefined && budgetMs === undefined) return `[${number}] `;
    const left = `${formatDuration(estimateTimeLeftMs(this.#campaign))} left`;
    if (budgetMs === undefined) {
      return `[${number}/${runs.filter(({ skipped }) => skipped === undefined).length}, ${left}] `;
    }
    const failed = listFinished(this.#campaign).filter(({ results }) => results.valid === false);
    return `[${number}, ${failed.length} with a violation, ${left}] `;
  }

  /** Amends the plan for the features that `probe` has detected. May return its new options. */
  #learnOffers(probe: PlannedRun, offers: readonly Feature[]): RunOptions | undefined {
    this.#campaign.offers = offers;
    if (this.#series !== undefined) return this.#series.replan(probe);
    for (const run of this.#campaign.runs) {
      if (run !== probe && isPending(run)) this.#skipIfUnsupported(run);
    }
  }

  #skipIfUnsupported(run: PlannedRun): void {
    const { offers } = this.#campaign;
    if (offers === undefined || run.isCanary) return;
    const missing = missingFeatures(findWorkload(run.options.workload), offers);
    if (missing.length === 0) return;
    skipRun(run, `the system lacks ${missing.join(", ")}`);
    run.isInfeasible = true;
  }

  async #review(run: FinishedRun): Promise<void> {
    this.#readClock();
    const series = run.isCanary || this.#cancel.signal.aborted ? undefined : this.#series;
    if (series?.needsNamespaces(run)) {
      await Promise.all(this.#running.values());
      this.#running.clear();
      series.restartInNamespaces();
    } else if (series?.review(run) === "stop") this.#cancel.abort();
    if (this.#series === undefined && run.results.valid === "unknown") this.#skipIfUnsupported(run);
    this.#hooks.onRunEnd();
  }

  /** Marks the runs that will never take place, unless the campaign can be resumed. */
  #finish(): void {
    const campaign = this.#campaign;
    this.#readClock();
    const stop = this.#series?.findStop();
    const left = campaign.runs.filter(isPending);
    const hasBudget = campaign.budgetMs !== undefined && !campaign.isFinished;
    const isInterrupted = this.#hooks.signal.aborted && (left.length > 0 || hasBudget) ||
      left.some((run) => this.#started.has(run));
    if (stop !== undefined || !isInterrupted) {
      for (const run of left) skipRun(run, stop ?? "the budget was used");
      // The plan shows each step that it left out once.
      campaign.runs = campaign.runs.filter(({ round, skipped }) => !round || skipped === undefined);
    }
    campaign.isFinished = !campaign.runs.some(isPending) && (stop !== undefined || !isInterrupted);
  }
}

/** Executes the pending runs, and records their results in `campaign`. */
export function runCampaign(campaign: Campaign, hooks: CampaignHooks): Promise<void> {
  return new Runner(campaign, hooks).run();
}
