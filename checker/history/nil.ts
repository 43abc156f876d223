// Interprets reads that returned null. In Knossos, `nil` matches any value. In other formats, null
// is the value of a register that has not been written. The wrong interpretation either hides a
// lost write or reports a false violation.

import { usesTuples } from "./tuples.ts";
import { isKnown, type Json, type NilMeaning, type Operation } from "./types.ts";

const READS: ReadonlySet<unknown> = new Set(["read", "r"]);

/** A freshly parsed operation, which the parser may still mutate. */
type Recorded = Omit<Operation, "output"> & { output: Json | undefined };

/**
 * Applies `meaning` to the operations in place. For `unknown`, removes null results from the
 * outputs.
 *
 * @returns The number of completed operations that read null.
 */
export function applyNil(operations: readonly Operation[], meaning: NilMeaning): number {
  let count = 0;
  let tuples: boolean | undefined;
  const drop = meaning === "unknown";
  for (const operation of operations as readonly Recorded[]) {
    const { output } = operation;
    if (typeof output !== "object" || !isKnown(operation)) continue;
    const reads = READS.has((operation.input as { f?: unknown } | null)?.f);
    if (output === null) {
      if (reads) count++;
      if (drop) operation.output = undefined;
    } else if (!Array.isArray(output)) {
      continue;
    } else if (reads && output.length === 2 && output[1] === null) {
      if (!(tuples ??= usesTuples(operations))) continue;
      count++;
      if (drop) operation.output = output.slice(0, 1);
    } else if (output.length > 0 && output.every(isStep)) {
      const steps = output as readonly Json[][];
      if (!steps.some(readsNil)) continue;
      count++;
      if (drop) {
        operation.output = steps.map((step) => readsNil(step) ? step.slice(0, 2) : step);
      }
    }
  }
  return count;
}

/** Returns whether `item` has the shape of a transaction step, `[f, key, value]`. */
function isStep(item: Json): boolean {
  return Array.isArray(item) && item.length === 3;
}

function readsNil(step: readonly Json[]): boolean {
  return READS.has(step[0]) && step[2] === null;
}
