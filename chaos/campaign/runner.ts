// Executes the runs of a campaign, up to `jobs` at a time, until its plan or its budget is used.
//
// The runner is the same for every plan, and leaves their differences to `PlanRules`.

import type { RunResults } from "../check/run_record.ts";
import { BudgetAdvisor, fitsBudget, formatProgress, isRepeating } from "./budget.ts";
import {
  type Campaign,
  type FinishedRun,
  isFinished,
  isPending,
  type PlannedRun,
  skipRun,
} from "./campaign.ts";
import { weighRun } from "./evidence.ts";
import { ListRules } from "./list_rules.ts";
import type { PlanRules, Preparation } from "./plan_rules.ts";
import { type SeriesHooks, SeriesRules } from "./series_rules.ts";
import { ShrinkRules } from "./shrink.ts";

export interface Attempt extends Preparation {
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

function chooseRules(campaign: Campaign, hooks: SeriesHooks): PlanRules {
  if (campaign.series !== undefined) return new SeriesRules(campaign, campaign.series, hooks);
  return campaign.shrinks === undefined ? new ListRules(campaign) : new ShrinkRules(campaign);
}

class Runner {
  readonly #campaign: Campaign;
  readonly #hooks: CampaignHooks;
  readonly #rules: PlanRules;
  readonly #advisor: BudgetAdvisor;
  readonly #originMs: number;
  readonly #running = new Map<PlannedRun, Promise<PlannedRun>>();
  /** The runs that this process has started. One that loses its host is left for `--resume`. */
  readonly #started = new Set<PlannedRun>();
  readonly #cancel = new AbortController();

  constructor(campaign: Campaign, hooks: CampaignHooks) {
    this.#campaign = campaign;
    this.#hooks = hooks;
    this.#rules = chooseRules(campaign, hooks);
    this.#advisor = new BudgetAdvisor(campaign, hooks.print);
    this.#originMs = hooks.now() - (campaign.usedMs ?? 0);
  }

  async run(): Promise<void> {
    this.#rules.begin();
    this.#advisor.announce();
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
    const running = [...this.#running.keys()];
    // Only the proxy gives each run a network of its own.
    const runsAlone = this.#rules.runsAlone() ||
      running.some(({ isCanary, options }) => isCanary || options.net !== "proxy");
    return running.length < (runsAlone ? 1 : this.#campaign.jobs ?? 1);
  }

  /** Returns the first waiting run that fits the budget. A budget then adds runs to the plan. */
  #chooseNext(): PlannedRun | undefined {
    const campaign = this.#campaign;
    const fits = (run: PlannedRun) => fitsBudget(campaign, run);
    for (const run of campaign.runs) {
      if (!isPending(run) || this.#started.has(run)) continue;
      this.#rules.checkFeasibility(run);
      if (isPending(run) && fits(run)) return run;
    }
    const added = isRepeating(campaign) ? this.#rules.extend().filter(fits) : [];
    campaign.runs.push(...added);
    return added[0];
  }

  async #execute(run: PlannedRun): Promise<PlannedRun> {
    const startMs = this.#hooks.now();
    const number = this.#campaign.runs.filter((one) => isFinished(one) || this.#started.has(one));
    run.results = await this.#hooks.run(run, {
      ...run.isCanary ? { options: run.options } : this.#rules.prepare(run),
      progress: formatProgress(this.#campaign, number.length),
      cancelled: this.#cancel.signal,
    });
    if (isFinished(run)) run.tookMs = Math.round(this.#hooks.now() - startMs);
    return run;
  }

  async #review(run: FinishedRun): Promise<void> {
    this.#readClock();
    const drain = async () => {
      await Promise.all(this.#running.values());
      this.#running.clear();
    };
    const isNeeded = !run.isCanary && !this.#cancel.signal.aborted;
    if (isNeeded && await this.#rules.review(run, drain) === "stop") this.#cancel.abort();
    // A run that is cut short after an accepted finding has not tested its step.
    if (run.results?.interrupted && weighRun(this.#campaign, run).outcome === "accepted") {
      Object.assign(run, { results: undefined, path: undefined });
    }
    this.#advisor.review();
    this.#hooks.onRunEnd();
  }

  /** Marks the runs that will never take place, unless the campaign can be resumed. */
  #finish(): void {
    const campaign = this.#campaign;
    this.#readClock();
    const stop = this.#rules.findStop();
    const left = campaign.runs.filter(isPending);
    const isInterrupted =
      this.#hooks.signal.aborted && (left.length > 0 || isRepeating(campaign)) ||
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
