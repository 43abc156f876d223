// Sums up the runs of one cell of the overload benchmark.

import { median } from "../support/measure.ts";

/** Share of a core from which the generator's single thread may limit the result. */
const SATURATED_CORES = 0.9;
/** Share of the requested rate that a generator which keeps up reaches. */
const OFFERED_SHARE_MIN = 0.95;

/** One run of a cell. Rates are multiples of the capacity that was measured just before it. */
export interface Run {
  readonly capacity: number;
  readonly offered: number;
  readonly goodput: number;
  /** The generator's highest use of CPU time, during this run or the measurement of the capacity. */
  readonly generatorCores: number;
  readonly recoveryMs: number;
  readonly lightMs: number | undefined;
  /** The numbers of failures and incidents, by name. */
  readonly counts: Readonly<Record<string, number>>;
}

/** Returns the medians of the runs at `times` the capacity, and the totals of their counts. */
export function summarize(times: number, runs: readonly Run[]) {
  const middle = (name: Exclude<keyof Run, "counts">, digits: number) =>
    Number(median(runs.map((run) => run[name] ?? NaN)).toFixed(digits));
  const goodputs = runs.map(({ goodput }) => goodput);
  const isSaturated = runs.some(({ offered, generatorCores }) =>
    generatorCores >= SATURATED_CORES || offered < OFFERED_SHARE_MIN * times
  );
  const totals: Record<string, number> = {};
  for (const [name, count] of runs.flatMap(({ counts }) => Object.entries(counts))) {
    totals[name] = (totals[name] ?? 0) + count;
  }
  return {
    capacity: middle("capacity", 0),
    offered: middle("offered", 2),
    goodput: middle("goodput", 2),
    range: `${Math.min(...goodputs).toFixed(2)} to ${Math.max(...goodputs).toFixed(2)}`,
    runs: runs.length,
    generator: isSaturated ? "saturated" : "",
    "recovery s": (middle("recoveryMs", 0) / 1000).toFixed(1),
    "light p50 ms": runs[0].lightMs === undefined ? undefined : middle("lightMs", 0),
    ...totals,
  };
}
