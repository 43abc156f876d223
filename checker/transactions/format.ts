// Formats transactions and values for the text and HTML reports.

import type { Json } from "../history/types.ts";
import type { Step, ToldTransaction, TransactionVerdict } from "./types.ts";

/** Maximum number of list elements displayed. The middle of a longer list is elided. */
const ELEMENTS_MAX = 12;

/** Returns a sentence that indicates how much a `legal` verdict is worth. */
export function describePass({ proven, consistency }: TransactionVerdict): string {
  return proven
    ? `Proven: a ${consistency} execution explains every read.`
    : "Not proven: no anomaly was found, but the history may still contain one.";
}

export function describeTransaction(transaction: ToldTransaction): string {
  return `${describeSteps(transaction)}  (${describePlace(transaction)})`;
}

export function describeSteps({ steps }: ToldTransaction): string {
  return steps.map(describeStep).join(" · ");
}

/**
 * Formats the transaction's process, its location in the history, and its outcome unless that is
 * `ok`.
 */
export function describePlace({ process, line, index, outcome }: ToldTransaction): string {
  return [
    ...(process === null ? [] : [`process ${process}`]),
    line === undefined ? `index ${index}` : `line ${line}`,
    ...(outcome === "ok" ? [] : [outcome === "fail" ? "failed" : "outcome unknown"]),
  ].join(", ");
}

export function describeStep([f, key, value]: Step): string {
  const name = describeValue(key);
  switch (f) {
    case "append":
      return `append ${describeValue(value!)} to ${name}`;
    case "w":
      return `write ${name} = ${describeValue(value!)}`;
    default:
      return value === undefined ? `read ${name}` : `read ${name} = ${describeValue(value)}`;
  }
}

/** Formats a value, leaving simple strings unquoted and eliding the middle of long lists. */
export function describeValue(value: Json): string {
  if (typeof value === "string" && /^[\w.-]+$/.test(value)) return value;
  if (!Array.isArray(value)) return JSON.stringify(value);
  const items = (value as readonly Json[]).map(describeValue);
  const half = ELEMENTS_MAX / 2;
  if (items.length > ELEMENTS_MAX) items.splice(half, items.length - ELEMENTS_MAX, "…");
  return `[${items.join(" ")}]`;
}
