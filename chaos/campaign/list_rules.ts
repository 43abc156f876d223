// The rules of a plan that the command line lists. With `--workload each`, they skip the runs that
// need a feature which the program lacks.

import { findWorkload, missingFeatures } from "../workloads/mod.ts";
import { planRound } from "./budget.ts";
import {
  type Campaign,
  type FinishedRun,
  isPending,
  type PlannedRun,
  skipRun,
} from "./campaign.ts";
import type { PlanRules, Preparation } from "./plan_rules.ts";
import { awaitsFirstProbe, planProbe } from "./probes.ts";

export class ListRules implements PlanRules {
  protected readonly campaign: Campaign;

  constructor(campaign: Campaign) {
    this.campaign = campaign;
  }

  begin(): void {}

  runsAlone(): boolean {
    return awaitsFirstProbe(this.campaign);
  }

  checkFeasibility(): void {}

  prepare(run: PlannedRun): Preparation {
    return { options: run.options, ...planProbe(this.campaign, () => this.#applyOffers(run)) };
  }

  review(run: FinishedRun): Promise<"continue"> {
    if (run.results.valid === "unknown") this.#skipIfUnsupported(run);
    return Promise.resolve("continue");
  }

  extend(): PlannedRun[] {
    return planRound(this.campaign);
  }

  findStop(): undefined {}

  #applyOffers(probe: PlannedRun): void {
    const { runs } = this.campaign;
    for (const [i, run] of runs.entries()) {
      if (run.isInfeasible) runs[i] = { options: run.options, isCanary: false, step: run.step };
      if (run !== probe && !run.isCanary && isPending(runs[i]!)) this.#skipIfUnsupported(runs[i]!);
    }
  }

  #skipIfUnsupported(run: PlannedRun): void {
    const { offers } = this.campaign;
    if (offers === undefined) return;
    const missing = missingFeatures(findWorkload(run.options.workload), offers);
    if (missing.length === 0) return;
    skipRun(run, `the system did not offer ${missing.join(", ")}`);
    run.isInfeasible = true;
  }
}
