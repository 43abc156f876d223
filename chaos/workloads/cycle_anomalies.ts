// Adapter for the transaction checker: converts recorded calls to its events, and its anomalies to
// violations.

import type { Json, TransactionEvent, TransactionVerdict } from "../../checker/mod.ts";
import type { RecordedCall, Violation } from "./types.ts";

/** Extracts the micro-operations of a call, as requested and as completed. */
export interface StepExtractor {
  asked(call: RecordedCall): Json;
  answered(call: RecordedCall, output: Json): Json;
}

/** Runs `check` on the calls and returns its anomalies. */
export function findCycleAnomalies(
  calls: readonly RecordedCall[],
  check: (events: readonly TransactionEvent[]) => TransactionVerdict,
  steps: StepExtractor,
): Violation[] {
  const events: (TransactionEvent & { readonly index: number })[] = [];
  const places = new Map<number, RecordedCall>();
  for (const recorded of calls) {
    const { process, call, outcome, return: returned } = recorded;
    places.set(call, recorded);
    // For a successful call, only the response shows which branch ran.
    const asked = outcome?.type === "ok" ? {} : { value: steps.asked(recorded) };
    events.push({ process, type: "invoke", index: call, ...asked });
    if (outcome === undefined || returned === undefined) continue;
    places.set(returned, recorded);
    const told = outcome.type === "ok" ? { value: steps.answered(recorded, outcome.output) } : {};
    events.push({ process, type: outcome.type, index: returned, ...told });
  }
  if (events.length === 0) return [];
  events.sort((a, b) => a.index - b.index);
  return check(events).anomalies.map(({ type, text, transactions, cycle = [] }) => ({
    message: [`${type}: ${text}`, ...cycle.map((step) => `${step.text}.`)].join(" "),
    calls: transactions.map(({ index }) => places.get(index)!.call),
  }));
}
