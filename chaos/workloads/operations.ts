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
