// Adapter for the transaction checker: converts recorded calls to its events, and its anomalies to
// violations.

import type { Json, TransactionEvent, TransactionVerdict } from "../../checker/mod.ts";
import { listViolations } from "../../checker/transactions/violations.ts";
import type { RecordedCall, Violation } from "./types.ts";

/** Extracts the micro-operations of a call, as requested and as completed. */
export interface StepExtractor {
  asked(call: RecordedCall): Json;
  completed(call: RecordedCall, output: Json): Json;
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
    const requested = outcome?.type === "ok" ? {} : { value: steps.asked(recorded) };
    events.push({ process, type: "invoke", index: call, ...requested });
    if (outcome === undefined || returned === undefined) continue;
    places.set(returned, recorded);
    const reported = outcome.type === "ok"
      ? { value: steps.completed(recorded, outcome.output) }
      : {};
    events.push({ process, type: outcome.type, index: returned, ...reported });
  }
  if (events.length === 0) return [];
  events.sort((a, b) => a.index - b.index);
  return listViolations(check(events), (index) => places.get(index)!.call);
}
