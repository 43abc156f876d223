// Finds the periods in which a system served no requests. Only time during which calls were sent
// counts, because the runner's own pauses, such as waiting for a node to start, are not outages.

import { countLeading } from "../base/sorted.ts";
import type { Fault } from "../types.ts";
import type { RecordedCall } from "../workloads/types.ts";
import { withoutConflicts } from "./availability.ts";

export interface Period {
  readonly atMs: number;
  readonly untilMs: number;
}

/** Shortest period that counts as a pause, or toward the total of the outages. */
const PERIOD_MS_MIN = 500;
/** At low rates, it must also span this many of the expected gaps between calls. */
const PERIOD_GAPS_MIN = 5;

/** A run is inconclusive if its outages exceed both this share of its time and this duration. */
const OUTAGE_SHARE_MAX = 2 / 3;
const OUTAGE_TOTAL_MS_MAX = 5000;

function chooseLeastMs(rate: number): number {
  return Math.max(PERIOD_MS_MIN, PERIOD_GAPS_MIN * 1000 / rate);
}

/** Returns the union of `periods`, in order. */
export function mergePeriods(periods: readonly Period[]): Period[] {
  const merged: Period[] = [];
  for (const { atMs, untilMs } of periods.toSorted((a, b) => a.atMs - b.atMs)) {
    const last = merged.at(-1);
    if (last === undefined || atMs > last.untilMs) merged.push({ atMs, untilMs });
    else if (untilMs > last.untilMs) merged[merged.length - 1] = { atMs: last.atMs, untilMs };
  }
  return merged;
}

/** Returns the periods before `endMs` in which no call was open, or a fault held the clients. */
export function listPauses(
  calls: readonly RecordedCall[],
  endMs: number,
  rate: number,
  faults: readonly Fault[] = [],
): Period[] {
  const busy = mergePeriods(calls.map(({ atMs, doneMs = endMs }) => ({ atMs, untilMs: doneMs })));
  const idle = [...busy, { atMs: endMs }]
    .map(({ atMs }, i) => ({ atMs: busy[i - 1]?.untilMs ?? 0, untilMs: atMs }))
    .filter(({ atMs, untilMs }) => untilMs - atMs >= chooseLeastMs(rate));
  return mergePeriods([...idle, ...faults.filter(({ holdsClients }) => holdsClients)])
    .map(({ atMs, untilMs }) => ({ atMs, untilMs: Math.min(untilMs, endMs) }))
    .filter(({ atMs, untilMs }) => atMs < untilMs);
}

/** Returns the length of a period without the pauses in it, which are in order and apart. */
export function measureCalledMs({ atMs, untilMs }: Period, pauses: readonly Period[]): number {
  const from = countLeading(pauses, (pause) => pause.untilMs <= atMs);
  const to = countLeading(pauses, (pause) => pause.atMs < untilMs);
  return pauses.slice(from, to).reduce(
    (restMs, pause) => restMs - (Math.min(untilMs, pause.untilMs) - Math.max(atMs, pause.atMs)),
    untilMs - atMs,
  );
}

/**
 * Returns each period from the start of a call until any call succeeds, with its length apart from
 * the pauses. A call that fails by design, such as a conflict, counts as served.
 */
export function listOutages(
  calls: readonly RecordedCall[],
  endMs: number,
  pauses: readonly Period[],
): { readonly atMs: number; readonly lengthMs: number }[] {
  const counted = new Set(withoutConflicts(calls));
  const events = calls.flatMap((call) => [
    { timeMs: call.atMs, opens: 1, isServed: false },
    {
      timeMs: call.doneMs ?? endMs,
      opens: -1,
      isServed: call.outcome?.type === "ok" || !counted.has(call),
    },
  ]).filter(({ timeMs }) => timeMs <= endMs).sort((a, b) => a.timeMs - b.timeMs);
  const periods: Period[] = [];
  let open = 0;
  let sinceMs: number | undefined;
  for (const { timeMs, opens, isServed } of events) {
    open += opens;
    if (opens > 0) sinceMs ??= timeMs;
    if (!isServed) continue;
    periods.push({ atMs: sinceMs ?? timeMs, untilMs: timeMs });
    sinceMs = open > 0 ? timeMs : undefined;
  }
  if (sinceMs !== undefined) {
    periods.push({ atMs: sinceMs, untilMs: open > 0 ? endMs : events.at(-1)!.timeMs });
  }
  return periods.map((period) => ({
    atMs: period.atMs,
    lengthMs: measureCalledMs(period, pauses),
  }));
}

/** Returns how long calls were sent before `endMs`, and how much of that time was an outage. */
export function measureOutages(
  calls: readonly RecordedCall[],
  endMs: number,
  rate: number,
  faults: readonly Fault[] = [],
): { readonly calledMs: number; readonly outageMs: number } {
  const pauses = listPauses(calls, endMs, rate, faults);
  const outageMs = listOutages(calls, endMs, pauses).map(({ lengthMs }) => lengthMs)
    .filter((lengthMs) => lengthMs >= chooseLeastMs(rate)).reduce((sum, one) => sum + one, 0);
  return { calledMs: measureCalledMs({ atMs: 0, untilMs: endMs }, pauses), outageMs };
}

/** Returns why a run tested too little, if no operation succeeded for most of it. */
export function describeOutages(
  calls: readonly RecordedCall[],
  endMs: number,
  rate: number,
  faults: readonly Fault[] = [],
): string | undefined {
  const { calledMs, outageMs } = measureOutages(calls, endMs, rate, faults);
  if (outageMs <= Math.max(OUTAGE_TOTAL_MS_MAX, OUTAGE_SHARE_MAX * calledMs)) return undefined;
  return `No operation succeeded during ${Math.round(100 * outageMs / calledMs)} % of the run, ` +
    "so it tested little. Give the system more time with --fault-interval or --recovery-time.";
}
