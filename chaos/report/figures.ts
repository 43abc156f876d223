// Computes the summary statistics at the top of a report, and the runner's pauses that its charts
// label.

import { listLeaderChanges } from "../base/leader_observer.ts";
import { formatDuration, number, quantile } from "../base/numbers.ts";
import { listOutages, listPauses, measureCalledMs, type Period } from "../check/outages.ts";
import type { RunRecord } from "../check/run_record.ts";
import type { Statistic } from "../types.ts";

export interface LabelledPause extends Period {
  readonly label: string;
}

/** The reason why the runner records no calls in a phase. */
const PAUSE_REASONS: Readonly<Record<string, string>> = {
  "preparing": "loading the workload",
  "healing": "waiting for the nodes",
  "final writes": "final writes",
  "stopping the system": "stopping",
};

export function labelPauses(
  { calls, elapsedMs, options, faults, phases = [] }: RunRecord,
): LabelledPause[] {
  return listPauses(calls, elapsedMs, options.rate, faults).map((pause) => {
    const middleMs = (pause.atMs + pause.untilMs) / 2;
    const phase = phases.findLast(({ atMs }) => atMs <= middleMs);
    const isHeld = faults.some(({ holdsClients, atMs, untilMs }) =>
      holdsClients && atMs <= middleMs && middleMs < untilMs
    );
    const reason = isHeld ? "clients held" : PAUSE_REASONS[phase?.name ?? ""];
    return { ...pause, label: reason === undefined ? "runner paused" : `runner paused: ${reason}` };
  });
}

export function computeFigures(record: RunRecord, pauses: readonly Period[]): Statistic[] {
  const { calls, elapsedMs, elections, faults, leadersOf } = record;
  const took = calls.filter(({ outcome }) => outcome?.type === "ok")
    .map(({ atMs, doneMs }) => doneMs! - atMs).sort((a, b) => a - b);
  const formatLatency = (share: number) =>
    took.length === 0 ? "–" : formatDuration(quantile(took, share));
  const failedCount = calls.filter(({ outcome }) => outcome?.type === "fail").length;
  const calledMs = measureCalledMs({ atMs: 0, untilMs: elapsedMs }, pauses);
  const outage = listOutages(calls, elapsedMs, pauses)
    .reduce((a, b) => b.lengthMs > a.lengthMs ? b : a, { atMs: 0, lengthMs: 0 });
  const bit = faults.filter((fault) => fault.bit).length;
  return [
    {
      label: "operations",
      value: number(calls.length),
      note: `${number(took.length)} ok · ${number(failedCount)} failed · ` +
        `${number(calls.length - took.length - failedCount)} unknown`,
    },
    {
      label: "throughput",
      value: `${number(1000 * took.length / Math.max(calledMs, 1))}/s`,
      note: `successful, in ${formatDuration(calledMs)} of calls`,
    },
    {
      label: "median latency",
      value: formatLatency(0.5),
      note: `p99 ${formatLatency(0.99)} · max ${formatLatency(1)}`,
    },
    {
      label: "longest outage",
      value: formatDuration(outage.lengthMs),
      note: `of calls without a success, from ${formatDuration(outage.atMs)}`,
    },
    {
      label: "faults",
      value: number(faults.length),
      note: faults.length === 0 ? "none were injected" : `${bit} took effect`,
    },
    // Omit this statistic if the system does not report leaders.
    ...(elections.length === 0 ? [] : [{
      label: "leader changes",
      value: number(listLeaderChanges(elections).length),
      note: `${leadersOf === undefined ? "" : `of ${leadersOf}, `}highest term ${
        elections.at(-1)!.term
      }`,
    }]),
  ];
}
