// Lifts the model of one object to many independent objects, so that a history is checked per key.

import { unwrapTuples } from "../history/tuples.ts";
import type { Json, Operation, PartitionKey } from "../history/types.ts";
import type { Model } from "./model.ts";
import { canonical } from "./values.ts";

/**
 * Partition of operations without a key. It is a number, so it cannot collide with a key's JSON
 * string.
 */
const NO_KEY = 0;

function keyOf(operation: Operation): Json | undefined {
  return (operation.input as { readonly key?: Json }).key;
}

/**
 * Returns a model with one instance of `one` per key, each with the same initial state. An
 * operation specifies its object in `key`, or in a `[key, value]` tuple as in Jepsen's
 * `independent` workloads.
 */
export function byKey<State, Op extends Operation>(one: Model<State, Op>): Model<State, Op> {
  return {
    ...one,
    place: unwrapTuples,
    partition(operation): PartitionKey {
      const key = keyOf(operation);
      return key === undefined ? NO_KEY : canonical(key);
    },
    describe(operation) {
      const key = keyOf(operation);
      return key === undefined
        ? one.describe(operation)
        : `${canonical(key)}: ${one.describe(operation)}`;
    },
  };
}
