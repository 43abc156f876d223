// Completes a user's model with defaults, and enforces the contract of `Model` on every step. The
// search trusts that contract, so a breach would otherwise become a wrong verdict.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import { type AnyModel, bound, deterministic } from "../models/model.ts";
import { canonical } from "../models/values.ts";

/** A mistake in a user's model. */
export class ModelError extends TypeError {}

export const REJECTION_RULE =
  "step must return the next state, or undefined for an impossible response";

export function findKind({ input }: Operation): string {
  return Object(input).f;
}

/** Formats a state. JSON alone would give all maps and sets the same text. */
export function formatState(state: unknown): string {
  if (typeof state === "number") return String(state);
  const text = JSON.stringify(state, (_, value) => {
    if (value instanceof Map || value instanceof Set) return [...value];
    if (typeof value === "number" && !Number.isFinite(value)) return String(value);
    return typeof value === "bigint" ? `${value}n` : value;
  });
  return typeof state === "object" ? canonical(JSON.parse(text)) : text ?? String(state);
}

function describe({ input, output }: Operation): string {
  const { f, ...fields } = input as Record<string, Json>;
  const words = Object.entries(fields).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return `${[f, ...words].join(" ")} -> ${output === undefined ? "?" : JSON.stringify(output)}`;
}

function requireSynchronous<Result>(name: string, result: Result): Result {
  if (!(result instanceof Promise)) return result;
  result.catch(() => {});
  throw new ModelError(`the model's ${name} returned a promise, but must not be async`);
}

/** Makes a result comparable with `===`, as a hash and a partition must be. */
function toKey(name: string, result: unknown): string | number {
  return typeof result === "object"
    ? formatState(requireSynchronous(name, result))
    : result as string | number;
}

/** Returns the model with its defaults. Throws a `ModelError` for the mistakes that show at once. */
export function completeModel(given: object): AnyModel {
  const members = Object.entries(bound(given)).filter(([, member]) => member !== undefined);
  for (const [name] of members.filter(([name]) => /^(step|steps|equal|observes)$/.test(name))) {
    if (Object(given)[name][Symbol.toStringTag] !== "AsyncFunction") continue;
    throw new ModelError(`the model's ${name} must not be async`);
  }
  const model = {
    ...{ name: "workload", hash: formatState, describe, describeState: formatState },
    ...Object.fromEntries(members),
  } as AnyModel;
  const initial = requireSynchronous("init", model.init());
  if (initial === undefined) {
    throw new ModelError("the model's init returned undefined, which is no state: use null");
  }
  if (model.hash(initial) === undefined) throw new ModelError("the model's hash returned nothing");
  const { hash, partition } = model;
  return deterministic({
    ...model,
    hash: (state: unknown) => toKey("hash", hash(state)),
    ...partition && { partition: (one: Operation) => toKey("partition", partition(one)) },
  });
}

/** Returns a model whose `step` throws a `ModelError` instead of breaking its contract. */
export function guardModel(model: AnyModel): AnyModel {
  const hashes = new WeakMap<object, string | number>();
  const hash = (state: unknown): string | number => {
    if (typeof state !== "object" || state === null) return model.hash(state);
    if (!hashes.has(state)) hashes.set(state, model.hash(state));
    return hashes.get(state)!;
  };
  const attempt = (state: unknown, operation: Operation): unknown => {
    try {
      return model.step(state, operation);
    } catch (cause) {
      const hint = isKnown(operation)
        ? REJECTION_RULE
        : "an operation of unknown outcome has no output";
      const error = new Error(
        `the model threw "${Object(cause).message ?? cause}" at ${describe(operation)}: ${hint}`,
      );
      throw Object.assign(error, { stack: Object(cause).stack });
    }
  };
  return {
    ...model,
    hash,
    step(state: unknown, operation: Operation) {
      const before = typeof state === "object" ? hash(state) : undefined;
      const next = requireSynchronous("step", attempt(state, operation));
      if (before !== undefined && !Object.is(model.hash(state), before)) {
        throw new ModelError(
          `the model's step changed its state at ${describe(operation)}: return a changed copy`,
        );
      }
      if (!(next instanceof Error)) return next;
      throw new ModelError(`the model rejects with an error, but ${REJECTION_RULE}`);
    },
  };
}
