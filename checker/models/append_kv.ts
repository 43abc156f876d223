// Porcupine's key-value model, partitioned by key. Values are strings and start empty. `get`
// returns the value, `put` replaces it, and `append` extends it.

import { isKnown } from "../history/types.ts";
import { overCells } from "./independent_cells.ts";
import type { Model } from "./model.ts";
import { type AppendKvOperation, prefixModel, readParts } from "./append_kv_prefixes.ts";
import { badFunction, show } from "./values.ts";

/** Creates the model. Keys are independent, so the state is the value of a single key. */
export function appendKv(init = ""): Model<string, AppendKvOperation> {
  return {
    name: "append-kv",
    init: () => init,
    hash: (state) => state,
    partition: (operation) => operation.input.key,
    step,
    observes: (operation) => operation.input.f === "get",
    irrelevant: (operations) => irrelevant(init, operations),
    narrowed: (operations) => prefixModel(init, operations),
    beginning,
    validate,
    describe,
    describeState: show,
  };
}

/**
 * Creates the same model with all keys in one state and no declared partitioning, for comparing
 * checkers.
 */
export function appendKvWhole(init = ""): Model<unknown, AppendKvOperation> {
  return overCells<string, AppendKvOperation>({
    name: "append-kv-whole",
    cells: (operation) => [operation.input.key],
    initial: () => init,
    step([value], operation) {
      const after = step(value!, operation);
      return after === undefined ? undefined : [after];
    },
    hash: (value) => value,
    observes: (operation) => operation.input.f === "get",
    validate,
    describe,
    describeValue: show,
  }) as Model<unknown, AppendKvOperation>;
}

function step(state: string, operation: AppendKvOperation): string | undefined {
  const { f, value } = operation.input;
  if (f === "put") return value as string;
  if (f === "append") return state + (value as string);
  return !isKnown(operation) || operation.output === state ? state : undefined;
}

/**
 * Returns the indexes of operations of unknown outcome whose value cannot be part of any `get`
 * result. They can be dropped: no `get` could succeed between such a write and the next `put`, and
 * the other operations do not depend on the state.
 */
function irrelevant(init: string, operations: readonly AppendKvOperation[]): readonly number[] {
  if (operations.every(isKnown)) return [];
  const { puts, appends } = readParts(init, operations);
  return operations.flatMap((operation, position) => {
    const { f, value } = operation.input;
    const read = f !== "get" && (f === "put" ? puts : appends).has(value as string);
    return isKnown(operation) || read ? [] : [position];
  });
}

function beginning(operation: AppendKvOperation): AppendKvOperation | undefined {
  const { f, key } = operation.input;
  if (f === "append") return undefined;
  return f === "put"
    ? operation
    : { ...operation, input: { f: "put", key, value: operation.output! } };
}

function validate(operation: AppendKvOperation): string | undefined {
  const wrong = badFunction(operation.input, ["get", "put", "append"]);
  if (wrong !== undefined) return wrong;
  const { f, key, value } = operation.input;
  if (typeof key !== "string" && typeof key !== "number") return "the operation needs a key";
  if (f !== "get" && typeof value !== "string") return `${f} needs a string: got ${show(value)}`;
  if (f === "get" && isKnown(operation) && typeof operation.output !== "string") {
    return `a get must return a string: got ${show(operation.output)}`;
  }
  return undefined;
}

function describe(operation: AppendKvOperation): string {
  const { f, key, value } = operation.input;
  const known = isKnown(operation);
  if (f === "get") return `get(${show(key)}) -> ${known ? show(operation.output) : "?"}`;
  return `${f}(${show(key)}, ${show(value)})${known ? "" : " -> ?"}`;
}
