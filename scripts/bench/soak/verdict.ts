// Checks that a soak run was stable. It fails on errors and elections outside the scheduled events,
// and on resource use that grows over time.

import type { Arrival } from "./application.ts";
import type { NodeSample } from "./sampler.ts";
import type { Span } from "./schedule.ts";

export interface SoakRecord {
  readonly durationMs: number;
  readonly events: readonly Span[];
  readonly arrivals: readonly Arrival[];
  readonly samples: readonly NodeSample[];
  /** The node that ran from the first window to the last. */
  readonly veteran: string;
}

/**
 * A metric's values in the first window after the warm-up and in the last window. It is measured on
 * the `veteran` node, unless its name specifies another source.
 */
export interface Drift {
  readonly name: string;
  readonly first: number;
  readonly last: number;
  /** Whether the metric only tracks the machine's speed, and so cannot fail the run. */
  readonly isControl?: boolean;
}

/** The share of the run that each window takes: five minutes of 45. */
export const WINDOW_SHARE = 1 / 9;
const GROWTH_MAX = 0.15;
const MiB = 1024 * 1024;

const overlaps = (events: readonly Span[], from: number, to: number): boolean =>
  events.some((event) => from <= event.to && to >= event.from);

/** Describes the errors that no event explains, by part. */
function listErrors({ arrivals, events }: SoakRecord): string[] {
  const unexplained = arrivals.filter(({ error, dueMs, latencyMs }) =>
    error !== undefined && !overlaps(events, dueMs, dueMs + latencyMs)
  );
  return [...Map.groupBy(unexplained, ({ part }) => part)].map(([part, failed]) => {
    const [{ dueMs, error }] = failed;
    const first = `the first at ${(dueMs / 1000).toFixed(0)} s: ${error}`;
    return `${part}: ${failed.length} errors outside the events, ${first}`;
  });
}

function listElections({ samples, events }: SoakRecord): string[] {
  const counted = samples.filter(({ elections }) => !Number.isNaN(elections));
  return [...Map.groupBy(counted, ({ pid }) => pid).values()].flatMap((own) =>
    own.flatMap(({ node, atMs, elections }, i) => {
      const before = own[i - 1];
      if (!(elections > before?.elections) || overlaps(events, before.atMs, atMs)) return [];
      const when = `at ${(atMs / 1000).toFixed(0)} s, outside the events`;
      return `${node} won ${elections - before.elections} elections ${when}`;
    })
  );
}

/** Compares the second window of the run, which follows the warm-up, with the last. */
export function measureDrifts(record: SoakRecord): Drift[] {
  const { durationMs, arrivals, events, samples, veteran } = record;
  const windowMs = WINDOW_SHARE * durationMs;
  // In a short run, the rolling restart can outlast the first window. It is part of the warm-up.
  const warmMs = Math.max(
    windowMs,
    ...events.filter(({ from }) => from < windowMs).map(({ to }) => to),
  );
  const own = samples.filter(({ node }) => node === veteran);
  const endMs = own.at(-1)?.atMs ?? 0;
  const select = (from: number, lengthMs = windowMs, among: readonly NodeSample[] = own) =>
    among.filter(({ atMs }) => atMs >= from && atMs <= from + lengthMs);
  const compare = (
    name: string,
    measure: (window: readonly NodeSample[]) => number,
    among?: readonly NodeSample[],
  ) => ({
    name,
    first: measure(select(warmMs, 2 * windowMs - warmMs, among)),
    last: measure(select(endMs - windowMs, windowMs, among)),
  });
  const mean = (window: readonly NodeSample[], read: (sample: NodeSample) => number) => {
    const values = window.map(read).filter((value) => !Number.isNaN(value));
    return values.reduce((sum, value) => sum + value, 0) / values.length;
  };
  const peakMiB = (window: readonly NodeSample[]) =>
    Math.max(...window.map(({ diskBytes }) => diskBytes)) / MiB;
  const microsPerArrival = (field: "cpuMs" | "loadCpuMs", window: readonly NodeSample[]) => {
    const [first, last] = [window.at(0), window.at(-1)];
    if (first === undefined || first.pid !== last?.pid) return NaN;
    const served = arrivals.filter(({ dueMs }) => dueMs >= first.atMs && dueMs < last.atMs);
    return 1000 * (last[field] - first[field]) / served.length;
  };
  const sumMicrosPerArrival = (window: readonly NodeSample[]) => {
    const nodes = [...Map.groupBy(window, ({ node }) => node).values()];
    const sum = nodes.reduce((sum, own) => sum + microsPerArrival("cpuMs", own), 0);
    return nodes.length === 0 ? NaN : sum;
  };
  return [
    // One node's CPU time is misleading, because its share of the leaders and connections changes.
    compare("CPU time per operation on all nodes, µs", sumMicrosPerArrival, samples),
    {
      ...compare(
        "the same in the load generator",
        (window) => microsPerArrival("loadCpuMs", window),
      ),
      isControl: true,
    },
    compare("memory, MiB", (window) => mean(window, ({ residentBytes }) => residentBytes / MiB)),
    // A full cache shrinks as a leak grows, so the resident size alone can stay flat.
    compare(
      "memory beyond the stored data, MiB",
      (window) => mean(window, ({ residentBytes, dataBytes }) => (residentBytes - dataBytes) / MiB),
    ),
    compare("open files", (window) => mean(window, ({ openFiles }) => openFiles)),
    // The log grows between snapshots, so the disk is compared by its peaks.
    {
      name: "peak disk use (first: the first two thirds), MiB",
      first: peakMiB(select(0, endMs * 2 / 3)),
      last: peakMiB(select(endMs - windowMs)),
    },
  ];
}

/** Describes the violations. A metric that could not be measured is also a violation. */
export function judgeSteadiness(record: SoakRecord): string[] {
  const grown = measureDrifts(record).filter(({ first, last, isControl }) =>
    !isControl && !(last <= first * (1 + GROWTH_MAX))
  );
  return [
    ...listErrors(record),
    ...listElections(record),
    ...grown.map(({ name, first, last }) =>
      `${name} went from ${first.toFixed(0)} to ${last.toFixed(0)}`
    ),
  ];
}
