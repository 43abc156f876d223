// Checks read-write register histories for dependency cycles, in near-linear time. A transaction's
// reads are inferred from its results and from the outcome of its conditions.

import {
  checkTransactions,
  type ConsistencyModel,
  type Json,
  type TransactionEvent,
  type TxnCompare,
  type TxnOutput,
  type TxnStep,
} from "../../checker/mod.ts";
import { findCycleAnomalies } from "./cycle_anomalies.ts";
import type { GroupTxn } from "./txn_calls.ts";
import type { RecordedCall, Violation } from "./types.ts";

type RegisterStep = readonly [f: "r" | "w", key: string, value: Json];

interface KeyOutput {
  readonly value?: Json;
  readonly revision?: number;
  readonly status?: number;
}

/** Returns the transaction of a call. A single-key request becomes a one-step transaction. */
function stepsOf(input: Json): Pick<GroupTxn, "if" | "then" | "else"> {
  const { f, key, value } = input as unknown as { f: string; key: string; value: Json };
  if (f === "txn") return input as unknown as GroupTxn;
  return { then: [f === "put" ? { kind: "put", key, value } : { kind: f, key } as TxnStep] };
}

/**
 * Index of all observed versions, used to identify the version that a response or condition refers
 * to.
 */
class Versions {
  /**
   * Keys that may have been deleted. Their absence may be the initial state or any of the
   * deletions.
   */
  readonly deleted = new Set<string>();
  readonly read = new Set<Json>();
  readonly written = new Set<Json>();
  readonly #values = new Map<string, Json>();

  constructor(calls: readonly RecordedCall[]) {
    for (const { input, outcome } of calls) {
      const steps = stepsOf(input);
      for (const step of [...steps.then ?? [], ...steps.else ?? []]) {
        if (step.kind === "delete") this.deleted.add(step.key);
        else if (step.kind === "put") this.written.add(step.value);
      }
      if (outcome?.type !== "ok") continue;
      for (const [f, key, value, revision] of observedSteps(input, outcome.output)) {
        if (f === "r" && value !== null) this.read.add(value);
        if (revision !== undefined) this.#values.set(`${revision} ${key}`, value);
      }
    }
  }

  at(key: string, revision: number): Json | undefined {
    return this.#values.get(`${revision} ${key}`);
  }
}

/** Yields the reads and writes that a response shows, each with its revision if that is known. */
function* observedSteps(
  input: Json,
  output: Json,
): Generator<readonly ["r" | "w", string, Json, number | undefined]> {
  const steps = stepsOf(input);
  if ((input as { f?: Json }).f !== "txn") {
    const [step] = steps.then!;
    const { value, revision, status } = output as KeyOutput;
    if (step!.kind === "put") yield ["w", step!.key, step!.value, revision];
    else if (step!.kind === "delete") {
      if (status === 200) yield ["w", step!.key, null, revision];
    } else if (step!.kind === "get") yield ["r", step!.key, value ?? null, revision];
    return;
  }
  const { succeeded, results = [], revision } = output as unknown as TxnOutput;
  const branch = (succeeded ? steps.then : steps.else) ?? [];
  for (let i = 0; i < branch.length; i++) {
    const step = branch[i]!;
    const result = results[i];
    if (step.kind === "put") yield ["w", step.key, step.value, revision];
    else if (step.kind === "delete") {
      if (result?.deleted) yield ["w", step.key, null, revision];
    } else if (step.kind === "get") {
      // A replayed response has no values.
      if (result?.found === false) yield ["r", step.key, null, undefined];
      else if (result?.value !== undefined) yield ["r", step.key, result.value, result.revision];
    }
  }
}

/** Returns the value that a condition with the result `holds` implies (null if absent), if any. */
function compared(compare: TxnCompare, holds: boolean, versions: Versions): Json | undefined {
  if (compare.target === "exists") return compare.exists !== holds ? null : undefined;
  if (!holds || compare.operator !== "=") return undefined;
  if (compare.target === "value") return compare.value;
  return compare.revision === 0 ? null : versions.at(compare.key, compare.revision);
}

function completedSteps(
  call: RecordedCall,
  output: Json,
  versions: Versions,
): readonly RegisterStep[] {
  const conditions = stepsOf(call.input).if ?? [];
  const { succeeded } = output as unknown as TxnOutput;
  const steps: RegisterStep[] = [];
  if (succeeded || conditions.length === 1) {
    for (const compare of conditions) {
      const value = compared(compare, succeeded === true, versions);
      if (value !== undefined) steps.push(["r", compare.key, value]);
    }
  }
  for (const [f, key, value] of observedSteps(call.input, output)) steps.push([f, key, value]);
  return encodeDeletions(call, steps, versions);
}

/**
 * Returns the writes of a transaction without a response. It assumes the `then` branch, unless only
 * writes of the `else` branch were read.
 */
function requestedSteps(call: RecordedCall, versions: Versions): readonly RegisterStep[] {
  const { then = [], else: otherwise = [] } = stepsOf(call.input);
  const wasRead = (step: TxnStep) => step.kind === "put" && versions.read.has(step.value);
  const branch = !then.some(wasRead) && otherwise.some(wasRead) ? otherwise : then;
  const writes = branch.flatMap((step): RegisterStep[] =>
    step.kind === "put"
      ? [["w", step.key, step.value]]
      : step.kind === "delete"
      ? [["w", step.key, null]]
      : []
  );
  return encodeDeletions(call, writes, versions);
}

/**
 * Encodes each deletion as a write of a unique value. Keeps a read of an absent key only if the key
 * was never deleted, since it is ambiguous otherwise.
 */
function encodeDeletions(
  { call }: RecordedCall,
  steps: readonly RegisterStep[],
  versions: Versions,
): readonly RegisterStep[] {
  return steps.flatMap(([f, key, value], i): RegisterStep[] => {
    if (value !== null) return [[f, key, value]];
    if (f === "w") return [["w", key, `deletion ${call}.${i}`]];
    return versions.deleted.has(key) ? [] : [["r", key, null]];
  });
}

/**
 * Returns the anomalies that `consistency` forbids. Keys must start absent, and values must be
 * unique.
 */
export function registerCycles(
  calls: readonly RecordedCall[],
  consistency: ConsistencyModel = "strict-serializable",
): Violation[] {
  const versions = new Versions(calls);
  const violations = findCycleAnomalies(
    calls,
    (events: readonly TransactionEvent[]) =>
      checkTransactions(events, {
        model: "rw-register",
        ...(consistency === "strict-serializable"
          ? { versionOrders: ["linearizable-keys"] as const }
          : { consistency }),
        startsEmpty: true,
      }),
    {
      asked: (call) => requestedSteps(call, versions) as unknown as Json,
      completed: (call, output) => completedSteps(call, output, versions) as unknown as Json,
    },
  );
  if (!versions.read.isSubsetOf(versions.written)) return violations;
  // Every result is a written value, so the unwritten one comes from a condition.
  return violations.map((violation) =>
    violation.anomaly === "value never written"
      ? { ...violation, anomaly: "ignored condition" }
      : violation
  );
}

/** Returns a function that gives the reads and writes of each of `calls`. */
export function registerSteps(
  calls: readonly RecordedCall[],
): (call: RecordedCall) => readonly RegisterStep[] {
  const versions = new Versions(calls);
  return (call) =>
    call.outcome?.type === "ok"
      ? completedSteps(call, call.outcome.output, versions)
      : requestedSteps(call, versions);
}
