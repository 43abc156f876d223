// Searches for the fewest faults that repeat a violation, as delta debugging does.
//
// A run cannot be replayed exactly, so each subset of the faults gets several attempts. The search
// tries no fault, each fault alone and all of them. It then removes one fault at a time from the
// best subset so far. It keeps no state beside the campaign's runs, and so can be resumed.

import { counted } from "../base/numbers.ts";
import { nemesesText, SEED_CYCLE } from "../options.ts";
import {
  type Campaign,
  type FinishedRun,
  hasAnomaly,
  listFinished,
  type PlannedRun,
} from "./campaign.ts";

/** Default of `--budget` for a search. */
export const SHRINK_BUDGET_MS = 300_000;
/** Number of attempts with a subset that may be the answer. */
const ATTEMPTS = 3;

/** The attempts with one subset of the faults. */
export interface Trial {
  readonly nemeses: readonly string[];
  readonly runs: readonly FinishedRun[];
  /** The runs that repeated the anomaly. */
  readonly failed: readonly FinishedRun[];
}

/** Returns the subsets that have been tried, with the best first: those that failed, by size. */
export function listTrials(campaign: Campaign, anomaly: string): Trial[] {
  const groups = Map.groupBy(listFinished(campaign), ({ options }) => nemesesText(options.nemeses));
  const rate = ({ failed, runs }: Trial) => failed.length / runs.length;
  return [...groups.values()].map((runs) => ({
    nemeses: runs[0]!.options.nemeses,
    runs,
    failed: runs.filter((run) => hasAnomaly(run, anomaly)),
  })).sort((a, b) =>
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
export function planTrial(campaign: Campaign, anomaly: string): PlannedRun[] {
  const { options } = campaign.runs.find(({ isCanary }) => !isCanary)!;
  const trials = listTrials(campaign, anomaly);
  const best = trials[0]?.failed.length ? trials[0] : undefined;
  const isHopeless = trials.length > 0 &&
    listFinished(campaign).every(({ results }) => results.counts.ok === 0);
  if (isHopeless && best === undefined) return [];
  const [next] = listCandidates(options.nemeses, best).map(({ nemeses, attempts }) => {
    const own = campaign.runs.filter((run) =>
      !run.isCanary && nemesesText(run.options.nemeses) === nemesesText(nemeses)
    );
    return { nemeses, attempts, tried: own.length, step: own[0]?.step ?? campaign.runs.length };
  }).filter(({ tried, attempts }) => tried < attempts).sort((a, b) => a.tried - b.tried);
  if (next === undefined) return [];
  const { nemeses, tried, step } = next;
  // The seeds keep the settings that the report's seed chose.
  const seed = options.seed + SEED_CYCLE * tried;
  return [{ options: { ...options, nemeses, seed }, isCanary: false, step, round: tried }];
}

/** Describes a subset and how often it repeated the anomaly: "kill-all alone, in 3 of 3 runs". */
export function describeTrial({ nemeses, runs, failed }: Trial): string {
  const faults = nemeses.length === 0
    ? "without faults"
    : `with ${nemesesText(nemeses)}${nemeses.length === 1 ? " alone" : ""}`;
  // Every trial keeps that flag, which pauses each leader.
  const pauses = runs[0]!.options.leadsInTurn ? ", apart from --lead-in-turn" : "";
  return `${faults}${pauses}, in ${failed.length} of ${counted(runs.length, "run")}`;
}
