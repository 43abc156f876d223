// Checks list-append histories for dependency cycles with the transaction checker.

import {
  type AnyModel,
  checkTransactions,
  type ConsistencyModel,
  type Json,
} from "../../checker/mod.ts";
import { findCycleAnomalies } from "./cycle_anomalies.ts";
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

/** Returns the anomalies that `consistency` forbids. */
export function cyclesIn(
  calls: readonly RecordedCall[],
  consistency: ConsistencyModel = "strict-serializable",
): Violation[] {
  return findCycleAnomalies(
    calls,
    (events) => checkTransactions(events, { model: "list-append", consistency }),
    {
      asked: ({ input }) => (input as { readonly value: Json }).value,
      completed: (_call, output) => output,
    },
  );
}
