// Summarizes the arrivals of each part of the application, and compares those of two versions.

import { quantile } from "../support/measure.ts";
import type { Arrival } from "./application.ts";

export interface PartSummary {
  readonly part: string;
  readonly arrivals: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly errors: number;
  readonly firstError: string | undefined;
}

/** Ratio of medians that exceeds the noise. The p99 has too few samples to be checked. */
const SLOWDOWN_MAX = 1.5;

export function summarizeParts(arrivals: readonly Arrival[]): PartSummary[] {
  return [...Map.groupBy(arrivals, ({ part }) => part)].map(([part, own]) => {
    const latencies = own.map(({ latencyMs }) => latencyMs);
    const [p50Ms, p99Ms] = [0.5, 0.99].map((share) => quantile(latencies, share));
    const errors = own.flatMap(({ error }) => error ?? []);
    return {
      part,
      arrivals: own.length,
      p50Ms,
      p99Ms,
      errors: errors.length,
      firstError: errors.at(0),
    };
  }).sort((a, b) => a.part.localeCompare(b.part));
}

/** Puts two versions side by side, and describes each part of `own` that fails or is slower. */
export function compareParts(
  own: readonly PartSummary[],
  others: readonly PartSummary[],
): { rows: Record<string, unknown>[]; regressions: string[] } {
  const regressions: string[] = [];
  const rows = own.map(({ part, arrivals, p50Ms, p99Ms, errors, firstError }) => {
    const other = others.find((summary) => summary.part === part);
    const ratio = p50Ms / (other?.p50Ms ?? NaN);
    if (errors > 0) regressions.push(`${part}: ${errors} errors, such as ${firstError}`);
    // A rejection is quicker than the work, so a part with errors is no baseline.
    if (other?.errors === 0 && ratio > SLOWDOWN_MAX) {
      regressions.push(`${part}: the median is ${ratio.toFixed(1)} times the other version's`);
    }
    return {
      part,
      arrivals,
      "p50 ms": p50Ms.toFixed(1),
      "other p50": other?.p50Ms.toFixed(1),
      ratio: ratio.toFixed(2),
      "p99 ms": p99Ms.toFixed(0),
      "other p99": other?.p99Ms.toFixed(0),
      errors,
      "other errors": other?.errors,
    };
  });
  return { rows, regressions };
}
