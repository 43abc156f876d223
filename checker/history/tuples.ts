// Support for Jepsen's `independent` workloads, which record many objects in one history and wrap
// every value as `[key, value]`. Detects such histories and unwraps the tuples.

import { HistoryError, isKnown, type Json, type Operation } from "./types.ts";

type Fields = { readonly [name: string]: Json | undefined };

/** Functions whose invocation carries a value. All others are queries and are invoked with null. */
const GIVING: ReadonlySet<unknown> = new Set([
  "write",
  "add",
  "remove",
  "contains",
  "enqueue",
  "transfer",
]);

/**
 * Returns whether the history uses `[key, value]` tuples. To distinguish it from a register that
 * stores pairs, it must contain a query invoked with `[key, null]` or a CAS invoked with
 * `[key, [from, to]]`.
 *
 * @throws HistoryError if a response has a different key than its invocation.
 */
export function usesTuples(operations: readonly Operation[]): boolean {
  let certain = false;
  let asks = false;
  let unfit: Operation | undefined;
  for (const operation of operations) {
    const input = operation.input as Fields | null | undefined;
    const value = input?.value;
    if (!Array.isArray(value) || value.length !== 2 || input!.key !== undefined) return false;
    const [key, own] = value as readonly Json[];
    if (typeof key === "object") return false;
    if (input!.f === "cas") {
      if (!Array.isArray(own) || own.length !== 2) return false;
      certain = true;
    } else if (!GIVING.has(input!.f)) {
      if (own !== null) return false;
      certain = asks = true;
    }
    const output = operation.output as Json | undefined;
    if (isKnown(operation) && Array.isArray(output) && !isTuple(output, key!)) {
      if (output.length !== 2 || typeof output[0] === "object") return false;
      unfit ??= operation;
    }
  }
  if (unfit === undefined) return certain;
  if (!asks) return false;
  throw new HistoryError(
    `the keys of the call ${JSON.stringify(unfit.input)} and its response ${
      JSON.stringify(unfit.output)
    } differ`,
    unfit.line,
  );
}

/** Returns whether `output` is a tuple for `key`. A tuple without a value matches any value. */
function isTuple(output: readonly Json[], key: Json): boolean {
  return (output.length === 1 || output.length === 2) && output[0] === key;
}

/**
 * Splits each tuple into `key` and `value`. Returns the input unchanged if it does not use tuples.
 */
export function unwrapTuples<Op extends Operation>(operations: readonly Op[]): readonly Op[] {
  if (!usesTuples(operations)) return operations;
  return operations.map((operation) => {
    const input = operation.input as Fields;
    const [key, value] = input.value as readonly Json[];
    const { output, ...rest } = operation;
    const response = Array.isArray(output) ? output[1] : output;
    return {
      ...rest,
      input: { ...input, key, value },
      ...(response === undefined ? {} : { output: response }),
    } as unknown as Op;
  });
}
