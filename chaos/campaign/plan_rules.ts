// The interface of the three kinds of plan: a list of runs (`list_rules.ts`), the default series
// (`series_rules.ts`) and the search of `--shrink` (`shrink.ts`). Each amends its campaign's runs.

import type { RunOptions } from "../options.ts";
import type { ProbeHooks } from "../run/prepare.ts";
import type { FinishedRun, PlannedRun } from "./campaign.ts";

/** How to execute a planned run. */
export interface Preparation extends ProbeHooks {
  /** The planned options, adapted to what earlier runs have shown. */
  readonly options: RunOptions;
}

export interface PlanRules {
  /** Amends the plan before the first run of this process. */
  begin(): void;
  /** Returns whether the next run must end before another starts. */
  runsAlone(): boolean;
  /** Skips `next` if the finished runs have shown that it is impossible. */
  checkFeasibility(next: PlannedRun): void;
  /** Prepares a run of the system under test that starts now. */
  prepare(run: PlannedRun): Preparation;
  /**
   * Amends the plan after a run of the system under test. Returns "stop" if no other run is needed.
   *
   * @param drain waits for the runs in progress, which are then not reviewed
   */
  review(run: FinishedRun, drain: () => Promise<void>): Promise<"stop" | "continue">;
  /** Returns further runs, for a budget that outlasts the planned ones. */
  extend(): PlannedRun[];
  /** Returns why the campaign ends before its plan or budget is used, if it does. */
  findStop(): string | undefined;
}
