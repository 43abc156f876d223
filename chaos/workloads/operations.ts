// Converts recorded calls to the checker's operations.

import type { Operation } from "../../checker/mod.ts";
import type { RecordedCall } from "./types.ts";

/**
 * Returns the operations of `calls`. Failed calls are dropped; indeterminate calls have no return.
 */
export function toOperations(calls: readonly RecordedCall[]): Operation[] {
  return calls.flatMap(({ process, call, return: returned, input, outcome }) => {
    if (outcome?.type === "fail") return [];
    if (outcome?.type !== "ok") return [{ process, call, input }];
    const { output, applied, partition } = outcome;
    return [{
      process,
      call,
      return: returned,
      input,
      output,
      ...(applied === undefined ? {} : { applied }),
      ...(partition === undefined ? {} : { partition }),
    }];
  });
}

/** Adds to each operation where and when it was called, which only reports need. */
export function locateOperations(
  operations: readonly Operation[],
  calls: readonly RecordedCall[],
): Operation[] {
  const byPlace = new Map(calls.map((call) => [call.call, call]));
  return operations.map((operation) => {
    const { client, node, atMs, doneMs, attempts } = byPlace.get(operation.call) ?? {};
    return { ...operation, client, node, calledMs: atMs, returnedMs: doneMs, attempts };
  });
}

/** Returns a timeout for work on a history, with another second for each 10,000 operations. */
export function extendTimeoutMs(timeoutMs: number, operationCount: number): number {
  return timeoutMs + 1000 * Math.floor(operationCount / 10_000);
}
