// Presents a counterexample as a table: which node returned what and when, and why one response is
// impossible.

import type { CheckResult } from "../check.ts";
import type { Fault } from "../types.ts";
import type { RecordedCall } from "../workloads/types.ts";
import { shortInput, shortOutput } from "./format_call.ts";
import { counted, number, seconds } from "./format.ts";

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
  /** One-sentence summary. Absent if no single earlier response contradicts the impossible one. */
  readonly sentence?: string;
  readonly rows: readonly CounterexampleRow[];
}

/** Matches the nemeses that restart a node. */
const RESTARTS = /kill|restart|power-cut/;

/** Describes what a response implies about its key, or returns undefined if that is not simple. */
function describeResponse({ input, outcome }: RecordedCall): string | undefined {
  const { f, key, value } = input as { readonly f?: string; key?: unknown; value?: unknown };
  if (outcome?.type !== "ok" || key === undefined) return undefined;
  const output = outcome.output as { readonly status?: number; value?: unknown } | null;
  const shown = (what: unknown) => JSON.stringify(what).slice(0, 60);
  if (f === "get") {
    if (output?.status === 404) return `reported that ${key} does not exist`;
    return output?.value === undefined ? undefined : `returned ${shown(output.value)}`;
  }
  if (output?.status === 412) return undefined;
  if (f === "delete") return `acknowledged the deletion of ${key}`;
  return f === "put" || f === "cas" ? `acknowledged ${shown(value)}` : undefined;
}

function duration(ms: number): string {
  return ms < 100 ? `${number(Math.max(ms, 1))} ms` : seconds(ms);
}

function faultsDuring(call: RecordedCall, faults: readonly Fault[]): string {
  const end = call.doneMs ?? call.atMs;
  const kinds = new Set(
    faults.filter(({ atMs, untilMs }) => atMs < end && untilMs > call.atMs).map(({ kind }) => kind),
  );
  return kinds.size === 0 ? "" : `; active faults: ${[...kinds].join(", ")}`;
}

/** Contrasts `wrong`, in one sentence, with the last call that completed before it started. */
function contradiction(
  calls: readonly RecordedCall[],
  wrong: RecordedCall,
  faults: readonly Fault[],
): string | undefined {
  const before =
    calls.filter((call) =>
      call !== wrong && call.doneMs !== undefined && call.doneMs <= wrong.atMs &&
      describeResponse(call) !== undefined
    ).sort((a, b) => b.doneMs! - a.doneMs!)[0];
  const answer = describeResponse(wrong);
  if (before === undefined || answer === undefined) return undefined;
  const restarted = faults.some(({ kind, targets, untilMs }) =>
    RESTARTS.test(kind) && targets.includes(wrong.node) && untilMs > before.doneMs! &&
    untilMs <= wrong.doneMs!
  );
  const since = duration(wrong.atMs - before.doneMs!);
  const who = before.node === wrong.node
    ? restarted ? "after a restart, it" : "then it"
    : restarted
    ? `the restarted ${wrong.node}`
    : wrong.node;
  return `${before.node} had ${describeResponse(before)} ${since} earlier; ${who} ${answer}.`;
}

/** Builds the table. Returns undefined unless every counterexample operation is a recorded call. */
export function buildCounterexampleTable(
  judgement: CheckResult,
  calls: readonly RecordedCall[],
  faults: readonly Fault[],
): CounterexampleTable | undefined {
  const { verdict, operations } = judgement;
  const counterexample = verdict?.counterexample;
  if (counterexample === undefined) return undefined;
  const byPlace = new Map(calls.map((recorded) => [recorded.call, recorded]));
  const callOf = (id: number) => byPlace.get(operations[id]?.call ?? NaN);
  const told = counterexample.operations.map(callOf).filter((call) => call !== undefined);
  const wrong = callOf(counterexample.blocked);
  if (told.length < counterexample.operations.length || wrong === undefined) return undefined;
  const { states } = counterexample;
  const sentence = contradiction(told, wrong, faults);
  return {
    ...(sentence === undefined ? {} : { sentence }),
    rows: told.toSorted((a, b) => a.atMs - b.atMs).map((call) => ({
      atMs: call.atMs,
      node: call.node,
      client: call.client,
      did: shortInput(call.input),
      answered: shortOutput(call),
      note: call === wrong
        ? (states.length === 1
          ? `impossible: the state was ${states[0]}`
          : states.length > 1
          ? `impossible: the state was ${states.join(", or ")}`
          : "impossible after the other calls") + faultsDuring(call, faults)
        : call.outcome?.type !== "ok"
        ? "may or may not have taken effect"
        : call.doneMs! <= wrong.atMs
        ? `completed ${duration(wrong.atMs - call.doneMs!)} before the impossible call started`
        : "concurrent with the impossible call",
      impossible: call === wrong,
    })),
  };
}

/** Returns the heading of the table. */
export function counterexampleTitle({ rows }: CounterexampleTable): string {
  return `${counted(rows.length, "call")} that cannot be linearized`;
}
