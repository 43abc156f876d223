// Searches for the fewest faults that repeat a violation, as delta debugging does.
//
// A run cannot be replayed exactly, so each subset of the faults gets several attempts. The search
// tries no fault, each fault alone and all of them. It then removes one fault at a time from the
// best subset so far. It keeps no state beside the campaign's runs, and so can be resumed.

import { counted } from "../base/numbers.ts";
import type { RunResults } from "../check/run_record.ts";
import { nemesesText, SEED_CYCLE } from "../options.ts";
import { type Campaign, type FinishedRun, listFinished, type PlannedRun } from "./campaign.ts";
import {
  couldShow,
  type Evidence,
  type FoundAnomaly,
  listAnomalies,
  shows,
  weighRuns,
} from "./evidence.ts";
import { type FindingName, shareWorkload } from "./finding_name.ts";
import { ListRules } from "./list_rules.ts";

/** Default of `--budget` for a search. */
export const SHRINK_BUDGET_MS = 300_000;
/** Number of attempts with a subset that may be the answer. */
const ATTEMPTS = 3;

/** The attempts with one subset of the faults. */
export interface Trial {
  readonly nemeses: readonly string[];
  readonly leadsInTurn: boolean;
  /** The runs that could have shown the anomaly. */
  readonly runs: readonly FinishedRun[];
  /** The runs that repeated the anomaly. */
  readonly failed: readonly FinishedRun[];
  /** The other runs, which count for nothing. */
  readonly inconclusive: readonly Evidence[];
}

/** Returns the anomaly of a report to search for: the first that is not accepted, if it has one. */
export function chooseAnomaly(
  results: RunResults,
  accepted?: readonly FindingName[],
): FoundAnomaly {
  const anomalies = listAnomalies(results, accepted);
  return anomalies.find(({ isAccepted }) => !isAccepted) ?? anomalies[0]!;
}

/** Returns the subsets that have been tried, with the best first: those that failed, by size. */
export function listTrials(campaign: Campaign): Trial[] {
  const { shrinks: anomaly = "", shrinksIn = "" } = campaign;
  const groups = Map.groupBy(weighRuns(campaign), ({ run }) => nemesesText(run.options.nemeses));
  const rate = ({ failed, runs }: Trial) => failed.length / Math.max(1, runs.length);
  return [...groups.values()].map((all) => {
    const { nemeses, workload, leadsInTurn = false } = all[0]!.run.options;
    // The user may have named other workloads than the report has.
    const wanted = { anomaly, workload: shareWorkload(workload, shrinksIn) ? shrinksIn : workload };
    return {
      nemeses,
      leadsInTurn,
      runs: all.filter((one) => couldShow(one, wanted)).map(({ run }) => run),
      failed: all.filter((one) => shows(one, wanted)).map(({ run }) => run),
      inconclusive: all.filter((one) => !couldShow(one, wanted)),
    };
  }).sort((a, b) =>
    Math.sign(b.failed.length) - Math.sign(a.failed.length) ||
    a.nemeses.length - b.nemeses.length || rate(b) - rate(a)
  );
}

/** Returns the subsets that could replace `best`, with the number of attempts that each deserves. */
function listCandidates(
  all: readonly string[],
  best: Trial | undefined,
): { nemeses: readonly string[]; attempts: number }[] {
  const singles = all.map((name) => [name]);
  // Until the anomaly recurs, only the budget ends the search.
  if (best === undefined) {
    return [[], ...singles, all].map((nemeses) => ({ nemeses, attempts: Infinity }));
  }
  const size = best.nemeses.length;
  const reduced = best.nemeses.map((name) => best.nemeses.filter((other) => other !== name));
  // The rarer the anomaly is, the more runs without it are needed to rule out a smaller subset.
  const patience = Math.ceil(ATTEMPTS * best.runs.length / best.failed.length);
  return [[], ...singles, ...reduced, best.nemeses]
    .filter(({ length }) => length <= size)
    .map((nemeses) => ({ nemeses, attempts: nemeses.length < size ? patience : ATTEMPTS }));
}

/** Returns the next run of the search, or none if it is complete. The first run has all faults. */
function planTrial(campaign: Campaign): PlannedRun[] {
  const { options } = campaign.runs.find(({ isCanary }) => !isCanary)!;
  const trials = listTrials(campaign);
  const best = trials[0]?.failed.length ? trials[0] : undefined;
  const isHopeless = trials.length > 0 &&
    listFinished(campaign).every(({ results }) => results.counts.ok === 0);
  if (isHopeless && best === undefined) return [];
  const [next] = listCandidates(options.nemeses, best).map(({ nemeses, attempts }) => {
    const own = campaign.runs.filter((run) =>
      !run.isCanary && nemesesText(run.options.nemeses) === nemesesText(nemeses)
    );
    const trial = trials.find((one) => nemesesText(one.nemeses) === nemesesText(nemeses));
    const isOpen = (trial?.runs.length ?? 0) < attempts;
    return { nemeses, isOpen, tried: own.length, step: own[0]?.step ?? campaign.runs.length };
  }).filter(({ isOpen }) => isOpen).sort((a, b) => a.tried - b.tried);
  if (next === undefined) return [];
  const { nemeses, tried, step } = next;
  // The seeds keep the settings that the report's seed chose.
  const seed = options.seed + SEED_CYCLE * tried;
  return [{ options: { ...options, nemeses, seed }, isCanary: false, step, round: tried }];
}

export class ShrinkRules extends ListRules {
  /** Each run of a search depends on the last. */
  override runsAlone(): boolean {
    return true;
  }

  override extend(): PlannedRun[] {
    return planTrial(this.campaign);
  }
}

/** Describes a subset and how often it repeated the anomaly: "kill-all alone, in 3 of 3 runs". */
export function describeTrial({ nemeses, leadsInTurn, runs, failed, inconclusive }: Trial): string {
  const faults = nemeses.length === 0
    ? "without faults"
    : `with ${nemesesText(nemeses)}${nemeses.length === 1 ? " alone" : ""}`;
  // Every trial keeps that flag, which pauses each leader.
  const pauses = leadsInTurn ? ", apart from --lead-in-turn" : "";
  const others = inconclusive.length === 0 ? "" : ` (and ${inconclusive.length} inconclusive)`;
  return `${faults}${pauses}, in ${failed.length} of ${counted(runs.length, "run")}${others}`;
}
