// Interface between a model (a sequential specification) and the checker. A model is a few pure
// functions over an immutable state. The optional hints speed up the check or improve its
// explanations. If they meet their contracts, they do not change the verdict.

import type { Json, Operation, PartitionKey } from "../history/types.ts";

/** An operation as seen by the queue fast path (`search/queue.ts`). */
export type QueueAccess =
  | { readonly kind: "enqueue" | "dequeue"; readonly value: Json }
  /** `unanswered` is a dequeue of unknown outcome, which may or may not have removed an element. */
  | { readonly kind: "empty" | "unanswered" };

/**
 * An operation as seen by the set fast path (`search/set.ts`). Elements are canonical JSON strings.
 */
export type SetAccess =
  | { readonly kind: "add"; readonly element: string }
  | { readonly kind: "read"; readonly elements: ReadonlySet<string> };

/** Projection of a history onto one subject, such as a single element of a set. */
export interface Aspect {
  readonly about: string;
  /** Indexes of the projected operations in the original array. */
  readonly positions: readonly number[];
  /**
   * The projected operations, with everything unrelated to the subject removed from their
   * responses.
   */
  readonly operations: readonly Operation[];
}

/**
 * The value that an operation observed (`found`) and the value after it (`left`), each if known.
 */
export interface Flow {
  readonly found?: Json;
  readonly left?: Json;
}

/** An operation as seen by the register fast path (Gibbons and Korach; `search/zones.ts`). */
export type RegisterAccess =
  | { readonly kind: "write"; readonly value: Json }
  | { readonly kind: "read"; readonly value: Json };

/** A violation that one operation shows, whatever the order of the others. */
export interface BrokenInvariant {
  /** Name of the anomaly in lower case, such as "wrong total". */
  readonly type: string;
  readonly text: string;
}

interface ModelBase<State, Op extends Operation> {
  readonly name: string;
  /** Returns the initial state. */
  init(): State;
  /**
   * Returns a hash of the state. Unless the model defines `equal`, distinct states must have
   * distinct hashes.
   */
  hash(state: State): string | number;
  /** Compares two states. Required only if `hash` can collide. */
  equal?(a: State, b: State): boolean;
  /**
   * Returns the operation's partition. Operations in different partitions must not affect each
   * other (Herlihy and Wing's locality; Horn and Kroening's P-compositionality). Default: a single
   * partition.
   */
  partition?(operation: Op): PartitionKey;
  /**
   * Annotates operations with information that requires the entire history, for use by `partition`.
   * Must return the same operations at the same indexes, and must be idempotent. It runs before the
   * history is partitioned.
   */
  place?(history: readonly Op[]): readonly Op[];
  /**
   * Returns the parts of the state that `step` may read or write for this operation, in any state.
   * The checker uses them to infer partitions if the model has no `partition`. Use `overCells`,
   * which enforces this contract, instead of implementing it directly.
   */
  cells?(operation: Op): readonly (string | number)[];
  /**
   * Returns true only if the operation never changes the state, like a read or a failed
   * compare-and-set. The search linearizes such an operation as soon as it is possible.
   */
  observes?(operation: Op): boolean;
  /**
   * Returns true only if the operation can safely be linearized immediately in any state that it
   * leaves unchanged, because no later operation needs it. This holds for observers and for writes
   * whose result is never read. Default: `observes`.
   */
  early?(operation: Op): boolean;
  /** The state that permits the fewest operations. Transitions into it are tried last. */
  readonly poorest?: State;
  /**
   * Returns a model with fewer states that permits exactly the same orders of these operations,
   * which form one partition. The search uses that model, including its `describeState`.
   */
  narrowed?(operations: readonly Op[]): AnyModel;
  /**
   * Returns true only if the operation is impossible in this state and in every state reachable
   * from it.
   */
  hopeless?(state: State, operation: Op): boolean;
  /**
   * Returns true only if `general` simulates `special`: every sequence of operations that is
   * possible from `special` is possible from `general`, and the resulting states are in the same
   * relation.
   */
  covers?(general: State, special: State): boolean;
  /**
   * Returns the indexes of operations of unknown outcome that can be dropped from one partition. If
   * the history is linearizable with some of them, it must also be linearizable with none of them.
   */
  irrelevant?(operations: readonly Op[]): readonly number[];
  /**
   * Returns replacements, by index, for operations of unknown outcome. No completed response may be
   * able to distinguish a replacement from the original. The search tries equal operations only
   * once, so it helps to give all writes of unknown outcome whose value was never read the same
   * value.
   */
  blur?(operations: readonly Op[]): ReadonlyMap<number, Op>;
  /**
   * Describes the operation as a plain register read or write, or returns undefined if its response
   * reveals more. The zone check applies if `initialValue` is set and every operation in the
   * partition has such a description.
   */
  access?(operation: Op): RegisterAccess | undefined;
  readonly initialValue?: Json;
  /**
   * Returns the value that the operation observed and the value after it, for models whose state is
   * a single value that starts as `initialValue`. For an unknown outcome, return only the value
   * that it may have written.
   */
  flow?(operation: Op): Flow | undefined;
  /**
   * Describes the operation as an access to an initially empty queue, or returns undefined if its
   * response reveals more. The queue check applies if every operation in the partition has such a
   * description.
   */
  queueAccess?(operation: Op): QueueAccess | undefined;
  /**
   * Describes the operation as an access to an initially empty, grow-only set. Otherwise like
   * `queueAccess`.
   */
  setAccess?(operation: Op): SetAccess | undefined;
  /**
   * Returns a key that two operations in a partition share only if `step` treats them identically.
   * Default: the JSON of the input and response, which is slower.
   */
  identity?(operation: Op): string | number;
  /**
   * Returns projections of one partition's operations. Each projection must be linearizable if the
   * partition is, so an illegal projection is a short counterexample.
   */
  aspects?(operations: readonly Op[]): Iterable<Aspect>;
  /**
   * Whether `step` depends on the calling process in addition to the input, response and outcome.
   */
  readonly usesProcess?: boolean;
  /**
   * Returns a sort key that estimates the operation's position in the linearization. It is only a
   * hint.
   */
  order?(operation: Op): number | undefined;
  /**
   * Returns the values that the operation involves, for minimizing counterexamples. Removing all
   * operations that are connected through shared tokens must keep a linearizable history
   * linearizable. Returns undefined if the operation may involve any value.
   */
  tokens?(operation: Op): readonly (string | number)[] | undefined;
  /**
   * Returns true only if the operation is possible in every state and always produces the same
   * state, like a plain write. The minimizer can then drop earlier operations.
   */
  resets?(operation: Op): boolean;
  /**
   * Returns a replacement for an operation that determines the entire state after it. The
   * replacement must be possible in the initial state and permit everything that could follow the
   * original. For example, a read of 5 becomes a write of 5. Default: the operation itself if it
   * `resets`.
   */
  beginning?(operation: Op): Op | undefined;
  /**
   * Returns the invariant that the operation breaks. Only models that check invariants in `place`
   * instead of searching for an order define it. Their `describe` must include the violation.
   */
  brokenInvariant?(operation: Op): BrokenInvariant | undefined;
  /**
   * Returns why the history reveals nothing about the object, as when a set was never read. Such a
   * history is `unknown` instead of `linearizable`.
   */
  unobserved?(history: readonly Op[]): string | undefined;
  /** Returns an error message if the model does not support the operation, otherwise undefined. */
  validate?(operation: Op): string | undefined;
  /** Returns a human-readable line, such as `put("a", 1) -> 201 @7`. */
  describe(operation: Op): string;
  describeState(state: State): string;
}

/** A deterministic model: each operation leads to at most one next state. */
export interface Model<State = unknown, Op extends Operation = Operation>
  extends ModelBase<State, Op> {
  /**
   * Returns the state after the operation, or undefined if its response is impossible in `state`.
   * If the outcome is unknown (`isKnown(operation)` is false), any response is allowed. Must not
   * mutate `state`, and must not use undefined as a state.
   */
  step(state: State, operation: Op): State | undefined;
}

/**
 * A model in which an operation can lead to several states. An empty result means that it is
 * impossible.
 */
export interface NondeterministicModel<State = unknown, Op extends Operation = Operation>
  extends ModelBase<State, Op> {
  steps(state: State, operation: Op): readonly State[];
}

// Models are stored and passed with their type parameters erased, and `validate` checks the shape
// of operations at run time. TypeScript has no existential types, and `unknown` would reject every
// model because `step` accepts only its own types.
// deno-lint-ignore no-explicit-any -- each model receives only its own operations
type Some = any;
export type AnyModel = Model<Some, Some>;
export type AnyNondeterministicModel = NondeterministicModel<Some, Some>;

/**
 * Converts a nondeterministic model to a deterministic one over sets of states (the powerset
 * construction), so that one search handles both kinds. An observer remains an observer, because it
 * can only shrink the set.
 */
export function determinize(model: AnyNondeterministicModel): AnyModel {
  const key = (state: unknown) => JSON.stringify(model.hash(state));
  const sameState = model.equal?.bind(model);
  const normalize = (states: readonly unknown[]): readonly unknown[] => {
    const seen = new Map<string, unknown[]>();
    for (const state of states) {
      const bucket = seen.get(key(state));
      if (bucket === undefined) seen.set(key(state), [state]);
      else if (sameState !== undefined && !bucket.some((other) => sameState(other, state))) {
        bucket.push(state);
      }
    }
    return [...seen.entries()].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(([, bucket]) => bucket);
  };
  const { steps: _steps, init: _init, hash: _hash, equal: _equal, hopeless, covers, ...rest } =
    bound(model);
  return {
    ...rest,
    name: model.name,
    init: () => [model.init()],
    step: (states: readonly unknown[], operation: Operation) => {
      const next = normalize(states.flatMap((state) => model.steps(state, operation)));
      return next.length === 0 ? undefined : next;
    },
    hash: (states: readonly unknown[]) => states.map(key).join("\u0001"),
    ...(sameState === undefined ? {} : {
      equal: (a: readonly unknown[], b: readonly unknown[]) =>
        a.length === b.length && a.every((state) => b.some((other) => sameState(state, other))),
    }),
    ...(hopeless === undefined ? {} : {
      hopeless: (states: readonly unknown[], operation: Operation) =>
        states.every((state) => hopeless(state, operation)),
    }),
    ...(covers === undefined ? {} : {
      covers: (general: readonly unknown[], special: readonly unknown[]) =>
        special.every((state) => general.some((other) => covers(other, state))),
    }),
    describe: (operation: Operation) => model.describe(operation),
    describeState: (states: readonly unknown[]) =>
      states.map((state) => model.describeState(state)).join(" or "),
  };
}

/**
 * Copies the model's members, including inherited ones, with methods bound so that they can be
 * spread.
 */
export function bound<T extends object>(model: T): T {
  const result: Record<string, unknown> = {};
  for (
    let level: object | null = model;
    level !== null && level !== Object.prototype;
    level = Object.getPrototypeOf(level)
  ) {
    for (const name of Object.getOwnPropertyNames(level)) {
      if (name === "constructor" || name in result) continue;
      const value = (model as Record<string, unknown>)[name];
      result[name] = typeof value === "function" ? value.bind(model) : value;
    }
  }
  return result as T;
}

/** Returns the model itself if it is deterministic, otherwise its determinized form. */
export function deterministic(model: AnyModel | AnyNondeterministicModel): AnyModel {
  return "steps" in model ? determinize(model) : model;
}

/** Applies the model's `place` preprocessing, if it has any. */
export function preprocessHistory(
  history: readonly Operation[],
  model: AnyModel | AnyNondeterministicModel,
): readonly Operation[] {
  return model.place?.(history) ?? history;
}
