// Formats a counterexample as table rows. Each row has an operation, where and when it was called,
// and its relation to the operation that cannot be linearized.

import { isKnown, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import { describeOperation } from "./explain.ts";
import type { Counterexample } from "./types.ts";

/** Maximum length of the states in a row. The explanation lists them in full. */
const STATES_LENGTH_MAX = 80;

export interface CounterexampleRow {
  /** `✗` marks the impossible operation, and `…` marks a call that was still in flight. */
  readonly mark: "✗" | "…" | " ";
  readonly text: string;
  /** Role of the operation in the counterexample. Empty if no single operation is at fault. */
  readonly why: string;
}

/**
 * Returns up to `rowsMax` rows. `operations` is the history that the counterexample's indexes refer
 * to. The operations in `named`, which the headline mentions, are always listed.
 */
export function buildRows(
  model: AnyModel,
  operations: readonly Operation[],
  counterexample: Counterexample,
  rowsMax: number,
  named: readonly number[] = [],
): CounterexampleRow[] {
  const wrong = operations[counterexample.blocked];
  const ids = [...new Set([...counterexample.operations.slice(0, rowsMax), ...named])];
  return ids.sort((a, b) => operations[a]!.call - operations[b]!.call).map((id) => {
    const operation = operations[id]!;
    const isOpen = counterexample.open.includes(id);
    return {
      mark: operation === wrong ? "✗" : isOpen ? "…" : " ",
      text: describeOperation(model, operation),
      why: wrong === undefined
        ? ""
        : operation === wrong
        ? impossible(counterexample.states)
        : isOpen || !isKnown(operation)
        ? "may or may not have taken effect by then"
        : precedence(operation, wrong),
    };
  });
}

/** Joins alternative states into a phrase of bounded length. */
export function abbreviateStates(states: readonly string[]): string {
  const all = states.join(", or ");
  return all.length > STATES_LENGTH_MAX ? `${all.slice(0, STATES_LENGTH_MAX)}…` : all;
}

function impossible(states: readonly string[]): string {
  const shown = abbreviateStates(states);
  return shown === "" ? "impossible after the others" : `impossible: the state was ${shown}`;
}

function precedence(operation: Operation, wrong: Operation): string {
  if (operation.return! >= wrong.call) return "concurrent with the impossible call";
  const { returnedMs } = operation;
  const { calledMs } = wrong;
  const gap = typeof returnedMs === "number" && typeof calledMs === "number"
    ? `${duration(Math.max(0, calledMs - returnedMs))} `
    : "";
  return `returned ${gap}before the impossible call`;
}

function duration(ms: number): string {
  if (ms < 1) return "less than 1 ms";
  return ms < 100 ? `${ms.toFixed(0)} ms` : `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s`;
}
