// Models of a mutex and a FIFO queue, with one independent object per `key`.

import { isKnown, type Json, type Operation, type ProcessId } from "../history/types.ts";
import { byKey } from "./keyed.ts";
import type { Model } from "./model.ts";
import { badFunction, canonical, equalValues, show, valueKey } from "./values.ts";

export interface CollectionInput {
  readonly f: string;
  readonly key?: Json;
  readonly value?: Json;
}

export type CollectionOperation = Operation<CollectionInput, Json>;

/**
 * Returns the response if it is a boolean. Other responses, such as Jepsen's echoed value, are
 * ignored.
 */
export function booleanResponse(operation: CollectionOperation): boolean | undefined {
  return isKnown(operation) && typeof operation.output === "boolean" ? operation.output : undefined;
}

/**
 * Creates a mutex model with `acquire` and `release`. The state is the holder, or null. Only the
 * holder can release the mutex, unless `anyone` is set, which makes it a binary semaphore.
 */
export function mutex(
  options: { readonly anyone?: boolean } = {},
): Model<ProcessId | null, CollectionOperation> {
  return byKey<ProcessId | null, CollectionOperation>({
    name: "mutex",
    usesProcess: true,
    init: () => null,
    hash: (state) => (typeof state === "number" ? state : state === null ? "free" : `"${state}`),
    step(state, operation) {
      // A response of `false`, or a failure, shows that the operation was not possible.
      const rejected = booleanResponse(operation) === false || operation.failed === true;
      const possible = operation.input.f === "acquire"
        ? state === null
        : state !== null && (options.anyone === true || state === operation.process);
      if (rejected) return possible ? undefined : state;
      if (!possible) return undefined;
      return operation.input.f === "acquire" ? operation.process : null;
    },
    observes: (operation) =>
      isKnown(operation) && (booleanResponse(operation) === false || operation.failed === true),
    validate: (operation) => badFunction(operation.input, ["acquire", "release"]),
    describe(operation) {
      const response = isKnown(operation)
        ? (booleanResponse(operation) === false ? " -> refused" : "")
        : " -> ?";
      return `${operation.input.f} by ${operation.process}${response}`;
    },
    describeState: (state) => (state === null ? "free" : `held by ${state}`),
  });
}

/**
 * Creates a FIFO queue model with `enqueue` and `dequeue`. `dequeue` returns the oldest element, or
 * null if the queue is empty, so null cannot be an element. The state lists the elements, oldest
 * first.
 */
export function fifoQueue(init: readonly Json[] = []): Model<readonly Json[], CollectionOperation> {
  const empties = (operation: CollectionOperation) =>
    operation.input.f === "dequeue" && isKnown(operation) &&
    (operation.output === null || operation.output === undefined);
  const initial = new Set(init.map(valueKey));
  return byKey({
    name: "fifo-queue",
    init: () => init,
    hash: (state) => canonical(state),
    step(state, operation) {
      const { f, value } = operation.input;
      if (f === "enqueue") return [...state, value ?? null];
      if (empties(operation)) return state.length === 0 ? state : undefined;
      if (state.length === 0) return undefined;
      if (isKnown(operation) && !equalValues(state[0], operation.output)) return undefined;
      return state.slice(1);
    },
    observes: empties,
    queueAccess(operation) {
      const { f, value } = operation.input;
      if (initial.size > 0) return undefined;
      if (f === "dequeue" && !isKnown(operation)) return { kind: "unanswered" };
      if (f === "enqueue") return { kind: "enqueue", value: value ?? null };
      return empties(operation) ? { kind: "empty" } : { kind: "dequeue", value: operation.output! };
    },
    irrelevant(operations) {
      // An element that was never returned can only block later elements. If a dequeue of unknown
      // outcome removed it, both operations can be omitted.
      const got = new Set(
        operations.filter((operation) => isKnown(operation) && operation.input.f === "dequeue")
          .map((operation) => valueKey(operation.output)),
      );
      return operations.flatMap((operation, position) =>
        !isKnown(operation) && operation.input.f === "enqueue" &&
          !got.has(valueKey(operation.input.value))
          ? [position]
          : []
      );
    },
    tokens(operation) {
      const { f, value } = operation.input;
      // A dequeue of unknown outcome may have removed any element. Initial elements cannot be
      // minimized away.
      if (f === "dequeue" && !isKnown(operation)) return undefined;
      if (empties(operation)) return [];
      const token = valueKey(f === "enqueue" ? value : operation.output);
      return initial.has(token) ? undefined : [token];
    },
    validate(operation) {
      const wrong = badFunction(operation.input, ["enqueue", "dequeue"]);
      if (wrong !== undefined) return wrong;
      const { f, value } = operation.input;
      return f === "enqueue" && (value === undefined || value === null)
        ? "enqueue needs a value other than null"
        : undefined;
    },
    describe,
    describeState: (state) => `[${state.map(show).join(", ")}]`,
  });
}

export function describe(operation: CollectionOperation): string {
  const { f, value } = operation.input;
  const argument = value === undefined || value === null ? "" : `(${show(value)})`;
  if (!isKnown(operation)) return `${f}${argument} -> ?`;
  const { output } = operation;
  const echoed = f === "add" || f === "remove" || f === "enqueue";
  if (echoed && typeof output !== "boolean") return `${f}${argument}`;
  return `${f}${f === "dequeue" || f === "read" ? "" : argument} -> ${
    output === null || output === undefined ? "empty" : show(output)
  }`;
}
