// Judges the goodput around the overload faults. A collapse that outlasts its trigger is a
// metastable failure.

import { formatDuration, number } from "../base/numbers.ts";
import { OVERLOAD_NEMESES } from "../nemeses/overload.ts";
import type { Fault, Goodput, Statistic } from "../types.ts";
import type { RecordedCall, Violation } from "../workloads/types.ts";
import type { CoverageCheck } from "./coverage_checks.ts";
import { COLLAPSED } from "./success_rate.ts";

export const METASTABLE = "metastable failure";
/** Time before and after a fault in which the clients' goodput is measured. */
const MARGIN_MS = 1500;

function isOverload({ kind }: Fault): boolean {
  return OVERLOAD_NEMESES.some(({ name }) => name === kind);
}

function describe({ before, during, after, afterMs, factor }: Goodput): string {
  return `the goodput was ${number(before)}/s before a spike of ${
    number(factor)
  } times the load, ` +
    `${number(during)}/s during it, and ${number(after)}/s after ${
      formatDuration(afterMs)
    } at the ` +
    "earlier load";
}

/** Returns the violations and checks of the load spikes among `faults`. */
export function checkSpikes(
  faults: readonly Fault[],
): { readonly violations: Violation[]; readonly gates: CoverageCheck[] } {
  const spikes = faults.flatMap(({ goodput }) => goodput ?? []);
  const collapses = spikes.filter(({ outcome, before, after }) =>
    outcome === "recovered without load" && after < COLLAPSED * before
  );
  return {
    violations: collapses.map((spike) => ({
      anomaly: METASTABLE,
      message: `${describe(spike)}. The system served that load again only after it had had none`,
      calls: [],
    })),
    gates: spikes.map((spike) => ({
      name: "the goodput came back after a load spike",
      passed: spike.outcome === "recovered",
      detail: describe(spike),
      isSymptom: true,
    })),
  };
}

/** Renames a failure to recover if the last of `faults` was an overload. */
export function nameCollapse(violation: Violation, faults: readonly Fault[]): Violation {
  const last = faults.toSorted((a, b) => a.untilMs - b.untilMs).at(-1);
  const isMetastable = violation.anomaly === "no recovery" && last && isOverload(last);
  return isMetastable ? { ...violation, anomaly: METASTABLE } : violation;
}

/** Returns the goodput before, during and after a fault of each overload nemesis. */
export function listGoodputFigures(
  faults: readonly Fault[],
  calls: readonly RecordedCall[],
  drivenMs: number,
): Statistic[] {
  const measure = (fromMs: number, toMs: number) =>
    1000 / Math.max(1, toMs - fromMs) *
    calls.filter(({ outcome, doneMs }) =>
      outcome?.type === "ok" && doneMs! >= fromMs && doneMs! < toMs
    ).length;
  const overloads = faults.filter((fault) => fault.bit && isOverload(fault));
  return [...Map.groupBy(overloads, ({ kind }) => kind)].map(([kind, own]) => {
    const failed = own.find(({ goodput }) => goodput && goodput.outcome !== "recovered");
    const { atMs, untilMs, goodput } = failed ?? own[0]!;
    const rates = goodput ? [goodput.before, goodput.during, goodput.after] : [
      measure(Math.max(0, atMs - MARGIN_MS), atMs),
      measure(atMs, untilMs),
      measure(untilMs, Math.min(drivenMs, untilMs + MARGIN_MS)),
    ];
    return {
      label: `goodput under ${kind}`,
      value: rates.map(number).join(" → "),
      note: "successes per second before, during and after",
    };
  });
}
