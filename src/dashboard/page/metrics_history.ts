// Derives a ten-minute time series of rates and latency quantiles from the members' cumulative
// counters and histograms.

import { DURATION_BOUNDS_SECONDS } from "../../base/histogram.ts";
import type { ResponseCounts } from "../../base/views/response_counts.ts";
import type { DashboardView, OperationStatsRow, WorkName } from "../view.ts";

/** The chart series. `other` combines several operation types. */
export type Series = "put" | "get" | "scan" | "other" | "sync" | "apply";

const WORKS_OF: Readonly<Record<Series, readonly WorkName[]>> = {
  put: ["put"],
  get: ["get"],
  scan: ["scan"],
  other: ["txn", "delete", "batch"],
  sync: ["sync"],
  apply: ["apply"],
};

const SAMPLES_KEPT_MAX = 600;
/** Sliding window for rates. Reports are up to a second old, so a shorter window would jitter. */
const SPAN_MS = 2_000;
const SAMPLE_GAP_MS = 950;

/** Statistics of one series over the window that ends at the sample. */
interface LineSample {
  /** Rate of the operations, without the requests that got 503 or 504. */
  readonly perSecond: number;
  /** Median latency. Omitted if there were no operations. */
  readonly p50Ms?: number;
  readonly p99Ms?: number;
}

export interface Sample {
  readonly atMs: number;
  readonly lines: Readonly<Record<Series, LineSample>>;
  /** Rates of the requests that got 503 and 504. */
  readonly rejectedPerSecond: number;
  readonly unknownPerSecond: number;
}

/** The counters of all members at one time. */
interface CounterSnapshot {
  readonly atMs: number;
  readonly members: ReadonlyMap<string, Readonly<Record<WorkName, OperationStatsRow>>>;
}

/**
 * Estimates a quantile in milliseconds from histogram buckets by linear interpolation, as
 * Prometheus does. Returns undefined if all counts are zero.
 */
export function quantileMs(counts: readonly number[], quantile: number): number | undefined {
  const total = counts.reduce((sum, count) => sum + count, 0);
  if (total === 0) return undefined;
  let rank = quantile * total;
  for (const [i, count] of counts.entries()) {
    if (rank > count || count === 0) {
      rank -= count;
      continue;
    }
    const low = i === 0 ? 0 : DURATION_BOUNDS_SECONDS[i - 1];
    const high = DURATION_BOUNDS_SECONDS[i] ?? low;
    return 1000 * (low + (high - low) * Math.max(0, rank) / count);
  }
  return 1000 * DURATION_BOUNDS_SECONDS.at(-1)!;
}

export class MetricsHistory {
  #stands: CounterSnapshot[] = [];
  readonly samples: Sample[] = [];

  /** Records a view. Returns whether it produced a new sample. */
  push({ atMs, members }: Pick<DashboardView, "atMs" | "members">): boolean {
    const last = this.#stands.at(-1);
    // Restart the window if the node's wall clock has jumped backwards.
    if (last !== undefined && atMs < last.atMs) this.#stands = [];
    else if (last !== undefined && atMs - last.atMs < SAMPLE_GAP_MS) return false;
    const works = members.flatMap(({ nodeId, work }) => work ? [[nodeId, work] as const] : []);
    const stand: CounterSnapshot = { atMs, members: new Map(works) };
    this.#stands.push(stand);
    while (this.#stands.length > 2 && atMs - this.#stands[1].atMs >= SPAN_MS) this.#stands.shift();
    const from = this.#stands[0];
    if (from === stand) return false;
    this.samples.push(sampleBetween(from, stand));
    if (this.samples.length > SAMPLES_KEPT_MAX) this.samples.shift();
    return true;
  }
}

function sampleBetween(from: CounterSnapshot, to: CounterSnapshot): Sample {
  const seconds = (to.atMs - from.atMs) / 1000;
  let [rejectedCount, unknownCount] = [0, 0];
  const lines = Object.fromEntries(
    Object.entries(WORKS_OF).map(([line, works]) => {
      let count = 0;
      const counts = new Array<number>(DURATION_BOUNDS_SECONDS.length + 1).fill(0);
      for (const [nodeId, now] of to.members) {
        const before = from.members.get(nodeId);
        // A member that has just started reporting has no baseline.
        if (before === undefined) continue;
        for (const work of works) {
          // A restarted node counts from zero.
          const restarted = now[work].count < before[work].count;
          const [earlier, later] = [before[work], now[work]].map(countResponses);
          const measureGrowth = (outcome: keyof ResponseCounts) =>
            Math.max(0, later[outcome] - (restarted ? 0 : earlier[outcome]));
          count += measureGrowth("served");
          rejectedCount += measureGrowth("rejected");
          unknownCount += measureGrowth("unknown");
          now[work].counts.forEach((value, i) => {
            counts[i] += value - (restarted ? 0 : before[work].counts[i]);
          });
        }
      }
      return [line, {
        perSecond: count / seconds,
        p50Ms: quantileMs(counts, 0.5),
        p99Ms: quantileMs(counts, 0.99),
      }];
    }),
  );
  return {
    atMs: to.atMs,
    lines: lines as Record<Series, LineSample>,
    rejectedPerSecond: rejectedCount / seconds,
    unknownPerSecond: unknownCount / seconds,
  };
}

function countResponses({ count, responses }: OperationStatsRow): ResponseCounts {
  return responses ?? { served: count, rejected: 0, unknown: 0 };
}
