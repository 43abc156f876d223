// Presents a counterexample as a table: which node returned what and when, and why one response is
// impossible.

import type { CounterexampleCalls } from "../../checker/mod.ts";
import type { CheckResult } from "../check/check.ts";
import type { Fault } from "../types.ts";
import type { RecordedCall } from "../workloads/types.ts";
import { shortInput, shortOutput } from "./format_call.ts";
import { counted, formatDuration } from "../base/numbers.ts";

export interface CounterexampleRow {
  readonly atMs: number;
  readonly node: string;
  readonly client: number;
  readonly did: string;
  readonly answered: string;
  readonly note: string;
  /** True for the call that cannot be linearized. */
  readonly impossible: boolean;
}

export interface CounterexampleTable {
  readonly rows: readonly CounterexampleRow[];
  /** Number of earlier calls that the table leaves out. */
  readonly omitted: number;
}

/** Number of calls that the table has besides the cited ones. A counter's proof has all its writes. */
const CALLS_MAX = 12;

/** Returns the counterexample of the checker, or of a user's model. */
function findCounterexample(
  { verdict, operations, conclusion }: CheckResult,
): CounterexampleCalls | undefined {
  if (verdict?.counterexample === undefined) return conclusion?.counterexample;
  const { operations: ids, blocked } = verdict.counterexample;
  const toCall = (id: number) => operations[id]?.call ?? NaN;
  return { calls: ids.map(toCall), blocked: toCall(blocked) };
}

function faultsDuring(call: RecordedCall, faults: readonly Fault[]): string {
  const end = call.doneMs ?? call.atMs;
  const kinds = new Set(
    faults.filter(({ atMs, untilMs }) => atMs < end && untilMs > call.atMs).map(({ kind }) => kind),
  );
  return kinds.size === 0 ? "" : `; active faults: ${[...kinds].join(", ")}`;
}

/** Builds the table. Returns undefined unless every counterexample operation is a recorded call. */
export function buildCounterexampleTable(
  judgement: CheckResult,
  calls: readonly RecordedCall[],
  faults: readonly Fault[],
  cited: readonly number[] = [],
): CounterexampleTable | undefined {
  const counterexample = findCounterexample(judgement);
  if (counterexample === undefined) return undefined;
  const byPlace = new Map(calls.map((recorded) => [recorded.call, recorded]));
  const reported = counterexample.calls.flatMap((place) => byPlace.get(place) ?? []);
  const wrong = byPlace.get(counterexample.blocked);
  if (reported.length < counterexample.calls.length || wrong === undefined) return undefined;
  // The table also has the calls that the headline cites.
  const shown = new Set([
    ...reported.slice(-CALLS_MAX),
    wrong,
    ...cited.flatMap((place) => byPlace.get(place) ?? []),
  ]);
  return {
    omitted: reported.filter((call) => !shown.has(call)).length,
    rows: [...shown].sort((a, b) => a.atMs - b.atMs).map((call) => ({
      atMs: call.atMs,
      node: call.node,
      client: call.client,
      did: shortInput(call.input),
      answered: shortOutput(call),
      note: call === wrong
        ? `impossible after the other calls${faultsDuring(call, faults)}`
        : call.outcome?.type !== "ok"
        ? "may or may not have taken effect"
        : call.doneMs! <= wrong.atMs
        ? `completed ${
          formatDuration(wrong.atMs - call.doneMs!)
        } before the impossible call started`
        : call.atMs > wrong.doneMs!
        ? "started after the impossible call"
        : "concurrent with the impossible call",
      impossible: call === wrong,
    })),
  };
}

/** Returns the heading of the table. */
export function counterexampleTitle({ rows, omitted }: CounterexampleTable): string {
  return `${counted(rows.length + omitted, "call")} that cannot be linearized`;
}
