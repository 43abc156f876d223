// Checks list-append histories for dependency cycles with the transaction checker.

import {
  type AnyModel,
  checkTransactions,
  type ConsistencyModel,
  forbids,
  type Json,
} from "../../checker/mod.ts";
import { findCycleAnomalies } from "./cycle_anomalies.ts";
import type { CompletedStep } from "./lost_writes.ts";
import type { RecordedCall, Violation } from "./types.ts";

/** A micro-operation. The value of a read is null until the read completes. */
export type ListStep = readonly [
  f: "append" | "r",
  key: string,
  value: number | readonly number[] | null,
];

/**
 * Returns a model that accepts every response, since cycle detection finds the anomalies. The
 * checker still uses it to verify applied indexes against real-time order.
 */
export function listTransactions(): AnyModel {
  return {
    name: "list-append",
    init: () => 0,
    step: (state) => state,
    hash: () => 0,
    observes: () => true,
    partition: ({ input }) => input.group,
    describe: ({ input, output }) =>
      ((output ?? input.value) as readonly ListStep[]).map(([f, key, value]) =>
        f === "append" ? `append(${key}, ${value})` : `read(${key}) -> ${JSON.stringify(value)}`
      ).join(", "),
    describeState: () => "",
  };
}

/** Treats a list as a register that holds its last element. */
function toRegisterSteps(steps: Json): Json {
  return (steps as unknown as readonly ListStep[]).map(([f, key, value]) =>
    f === "append"
      ? ["w", key, value as number]
      : ["r", key, (value as readonly number[] | null)?.at(-1) ?? null]
  );
}

/** Returns the steps of a successful call, as `checkEmulatedAppends` interprets them. */
export function listEmulatedSteps(
  { outcome }: RecordedCall,
  output: Json,
  consistency: ConsistencyModel,
): readonly CompletedStep[] {
  const basis = outcome?.type === "ok" ? outcome.basis ?? [] : [];
  const steps = [...basis as Json[], ...output as Json[]];
  const isAtomic = forbids(consistency, "lost-update");
  return (isAtomic ? steps : toRegisterSteps(steps)) as unknown as readonly CompletedStep[];
}

/**
 * Returns the anomalies that `consistency` forbids, if each append was a read and a write of the
 * whole list. Such an append is atomic only as long as no update is lost.
 */
export function checkEmulatedAppends(
  calls: readonly RecordedCall[],
  consistency: ConsistencyModel = "strict-serializable",
): Violation[] {
  const isAtomic = forbids(consistency, "lost-update");
  const convert = isAtomic ? (steps: Json) => steps : toRegisterSteps;
  const model = isAtomic ? "list-append" : "rw-register";
  const violations = findCycleAnomalies(
    calls,
    (events) => checkTransactions(events, { model, consistency, startsEmpty: true }),
    {
      asked: ({ input }) => convert((input as { readonly value: Json }).value),
      completed: (call, output) => listEmulatedSteps(call, output, consistency) as unknown as Json,
    },
  );
  if (!violations.some(({ anomaly }) => anomaly === "lost update")) return violations;
  // The lists then no longer show the order of the writes, from which cycles are inferred.
  return violations.filter(({ isVague, anomaly }) => !isVague && anomaly !== "divergence");
}
