// Names the anomaly of an illegal history for the first line of a report, and counts the anomalies
// by type. Naming only explains a verdict and never decides one.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import { canonical, fieldsOf, show } from "../models/values.ts";
import { describeOperation } from "./explain.ts";
import { findRegisterAnomalies } from "./register_anomalies.ts";
import { abbreviateStates } from "./rows.ts";
import type { Counterexample } from "./types.ts";

export interface AnomalySummary {
  /** One sentence that starts with the name of the anomaly. */
  readonly headline: string;
  /** Indexes of the operations that the headline mentions. */
  readonly operations: readonly number[];
  /** Number of anomalies of each type in the whole history. Empty if they cannot be counted. */
  readonly counts: Readonly<Record<string, number>>;
  /** True if the anomaly precedes every completed write, so another initial state may explain it. */
  readonly mayBeInitial: boolean;
}

interface Named {
  readonly type: string;
  readonly text: string;
  readonly operations: readonly Operation[];
}

/** The register-like models, each with the description of its empty initial state. */
const EMPTY_STATES: ReadonlyMap<string, string> = new Map([
  ["register", "null"],
  ["cas-register", "null"],
  ["kv", "absent"],
  ["kv-txn", "{}"],
  ["append-kv", '""'],
  ["set", "{}"],
]);

/**
 * Summarizes the anomalies of an illegal history.
 *
 * @param history The operations after the model's preprocessing.
 * @param failed Operations that the system rejected, which identify dirty reads.
 */
export function summarizeAnomalies(
  model: AnyModel,
  history: readonly Operation[],
  counterexample: Counterexample,
  failed: readonly Operation[] = [],
): AnomalySummary {
  const blocked = history[counterexample.blocked];
  if (blocked === undefined) {
    return {
      headline: counterexample.explanation,
      operations: [],
      counts: {},
      mayBeInitial: false,
    };
  }
  const own = history.filter((one) => model.partition?.(one) === model.partition?.(blocked));
  const all = model.brokenInvariant !== undefined
    ? listBrokenInvariants(model, history)
    : listRegisterAnomalies(model, history, failed, blocked);
  const shown = new Set(counterexample.operations.map((id) => history[id]));
  const isShown = ({ operations }: Named) => operations.every((one) => shown.has(one));
  const first = all.find((one) => one.operations.at(-1) === blocked && isShown(one)) ??
    all.find(isShown) ?? all.find(({ operations }) => operations.at(-1) === blocked) ??
    { ...nameBlocked(model, own, blocked, counterexample), operations: [blocked] };
  const counts: Record<string, number> = {};
  for (const { type } of all) counts[type] = (counts[type] ?? 0) + 1;
  const witness = first.operations.at(-1)!;
  const isUnwritten = first.type === "value never written" ||
    first.operations.length === 1 && counterexample.operations.length === 1;
  // A model with invariants gives each operation that breaks one a partition of its own.
  const related = model.brokenInvariant === undefined ? own : history;
  const followsWrite = related.some((one) =>
    isKnown(one) && one.return! < witness.call && model.observes?.(one) !== true
  );
  return {
    mayBeInitial: isUnwritten && !followsWrite,
    headline: `${first.type[0]!.toUpperCase()}${first.type.slice(1)}: ${first.text}.`,
    operations: first.operations.map((one) => history.indexOf(one)).filter((id) => id >= 0),
    counts,
  };
}

/** Formats the counts as a sentence, or returns undefined if the headline says it all. */
export function formatCounts({ counts }: AnomalySummary): string | undefined {
  const entries = Object.entries(counts);
  if (entries.reduce((sum, [, count]) => sum + count, 0) < 2) return undefined;
  return `Found: ${entries.map(([type, count]) => `${type} (${count})`).join(", ")}`;
}

function listBrokenInvariants(model: AnyModel, history: readonly Operation[]): Named[] {
  return history.flatMap((operation) => {
    const type = model.brokenInvariant!(operation)?.type;
    return type === undefined
      ? []
      : [{ type, text: describeOperation(model, operation), operations: [operation] }];
  });
}

function listRegisterAnomalies(
  model: AnyModel,
  history: readonly Operation[],
  failed: readonly Operation[],
  blocked: Operation,
): readonly Named[] {
  const empty = EMPTY_STATES.get(model.name);
  if (empty === undefined) return [];
  // The classifier treats an append-kv key as a list that only grows.
  if (model.name === "append-kv") {
    const functions = new Set(history.map((one) => inputOf(one).f));
    if (functions.has("put") || !functions.has("append")) return [];
  }
  if (model.describeState(model.init()) === empty) {
    return findRegisterAnomalies(history, failed, undefined, blocked);
  }
  if (model.initialValue === undefined) return [];
  // The classifier assumes that keys start absent, so write the initial value to each key first.
  const keys = new Map(history.map((one) => [canonical(inputOf(one).key), inputOf(one).key]));
  const start = history.reduce((least, { call }) => Math.min(least, call), 0) - 1;
  const initial = [...keys.values()].map((key): Operation => ({
    process: "initial state",
    call: start,
    return: start,
    input: { f: "write", key, value: model.initialValue },
  }));
  return findRegisterAnomalies([...initial, ...history], failed, undefined, blocked);
}

function inputOf({ input }: Operation): { readonly [name: string]: Json | undefined } {
  return fieldsOf(input) ?? {};
}

/** Names the anomaly from the operation that cannot be linearized. */
function nameBlocked(
  model: AnyModel,
  partition: readonly Operation[],
  blocked: Operation,
  { states }: Counterexample,
): Omit<Named, "operations"> {
  const described = describeOperation(model, blocked);
  const { f } = inputOf(blocked);
  const output = blocked.output as Json | undefined;
  if (model.name === "mutex" && f === "acquire" && output !== false && !blocked.failed) {
    const text = `${described} succeeded while the lock was ${states.join(" or ") || "held"}`;
    return { type: "broken mutual exclusion", text };
  }
  if (model.name === "fifo-queue" && f === "dequeue") {
    const element = canonical(output);
    const count = (test: (one: Operation) => boolean) =>
      partition.filter((one) => one.call <= blocked.return! && test(one)).length;
    const added = (model.init() as Json[]).filter((one) => canonical(one) === element).length +
      count((one) => inputOf(one).f === "enqueue" && canonical(inputOf(one).value) === element);
    const taken = count((one) =>
      inputOf(one).f === "dequeue" && isKnown(one) && canonical(one.output as Json) === element
    );
    const [type, reason] = element === "null"
      ? ["missed element", "the queue was not empty"]
      : added === 0
      ? ["value never written", `${show(output)} had not been enqueued`]
      : taken > added
      ? ["duplicated write", `${show(output)} was dequeued more often than it was enqueued`]
      : ["reordered element", `${show(output)} was not at the head of the queue`];
    return { type: type!, text: `${described}, but ${reason}` };
  }
  const state = states.length === 0 ? "" : `, because the state was ${abbreviateStates(states)}`;
  const text = `no order of the operations allows ${described}${state}`;
  return { type: "impossible response", text };
}
