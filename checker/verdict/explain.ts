// Builds a readable counterexample for an illegal partition. It finds the shortest illegal prefix,
// minimizes it, identifies the operation that cannot be linearized and the states in which it was
// tried, and describes the result in a paragraph.

import { isKnown, type Operation, type PartitionKey } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import { PagePool } from "../search/configurations.ts";
import { encodeHistory } from "../search/encoded_history.ts";
import { Search } from "../search/search.ts";
import {
  type Budget,
  minimize,
  type Minimized,
  prefixOf,
  searchAll,
  shortestPrefix,
  type SubHistory,
} from "./minimize.ts";
import type { Counterexample } from "./types.ts";

/** Maximum number of states listed in a counterexample. */
const STATES_SHOWN_MAX = 8;
const RELATIVES_SHOWN_MAX = 3;
/**
 * Step limit for re-verification. It uses no optimizations, so it is too slow for large
 * sub-histories.
 */
const VERIFY_STEPS_MAX = 100_000;
const WATCH_STEPS_MIN = 100_000;
const OWN_STATES_STEPS_MAX = 10_000;

export interface ExplainOptions {
  readonly partition: PartitionKey;
  /** Estimated return position at which the shortest illegal prefix ends, or NaN. */
  readonly guess: number;
  /** Whether to minimize the prefix as well. */
  readonly minimize: boolean;
  /** A minimal illegal sub-history, if a fast path has already found one. */
  readonly proof?: SubHistory | undefined;
  /** The search that found the partition illegal, if there was one. */
  readonly search?: Search | undefined;
  readonly budget: Budget;
}

/** Returns a counterexample for `whole`, which must be the operations of an illegal partition. */
export function explain(
  model: AnyModel,
  whole: SubHistory,
  options: ExplainOptions,
): Counterexample {
  const { budget } = options;
  const broken = whole.operations.findIndex((operation) => model.brokenInvariant?.(operation));
  if (broken >= 0) {
    return {
      partition: options.partition,
      operations: [whole.ids[broken]!],
      open: [],
      blocked: whole.ids[broken]!,
      minimal: true,
      verified: true,
      prefix: [],
      states: [],
      explanation: `${describeOperation(model, whole.operations[broken]!)}.`,
    };
  }
  const pool = new PagePool();
  if (options.search !== undefined && (options.minimize === false || budget.expired())) {
    return asFound(model, whole, options.partition, options.search);
  }
  const small = options.proof === undefined
    ? shortened(model, whole, options, pool)
    : { subHistory: options.proof, minimal: true };
  const subHistory = byCall(small.subHistory);
  const search = searchFor(model, subHistory, options, pool);
  if (search === undefined) return asFound(model, whole, options.partition, options.search!);
  search.release();
  const verified = searchAll(plain(model), subHistory, {
    stepsLeft: VERIFY_STEPS_MAX,
    sizeBytesMax: budget.sizeBytesMax,
    expired: budget.expired,
  }, pool)?.legal === false;
  return describe(model, whole, subHistory, options.partition, search, {
    minimal: small.minimal,
    verified,
  });
}

function shortened(
  model: AnyModel,
  whole: SubHistory,
  options: ExplainOptions,
  pool: PagePool,
): Minimized {
  const { budget } = options;
  const shortest = shortestPrefix(model, whole, options.guess, budget, pool);
  if (!options.minimize) return { ...shortest, minimal: false };
  const small = minimize(model, shortest.subHistory, budget, pool);
  return {
    // After minimization, an earlier return may be the first that cannot be linearized.
    subHistory: shortestPrefix(model, small.subHistory, NaN, budget, pool).subHistory,
    minimal: shortest.minimal && small.minimal,
  };
}

/**
 * Runs the search that supplies the states for the explanation. Prefers the model's own states, and
 * falls back to `Model.narrowed` if that search takes too long.
 */
function searchFor(
  model: AnyModel,
  { operations, ids }: SubHistory,
  { budget, search: first }: ExplainOptions,
  pool: PagePool,
): Search | undefined {
  const laidOut = (ownStates: boolean) =>
    new Search(encodeHistory(model, operations, Int32Array.from(ids), { ownStates }), pool);
  // Ignore the deadline if there is no earlier search to fall back on.
  const isOver = first === undefined ? undefined : budget.expired;
  let search = laidOut(true);
  if (
    model.narrowed !== undefined &&
    search.run(OWN_STATES_STEPS_MAX, budget.sizeBytesMax, isOver) !== "illegal"
  ) {
    search.release();
    search = laidOut(false);
  }
  const stepsMax = Math.max(budget.stepsLeft, WATCH_STEPS_MIN);
  const outcome = search.run(stepsMax, budget.sizeBytesMax, isOver);
  return outcome === "steps-exhausted" && first !== undefined && budget.expired()
    ? undefined
    : search;
}

/** Builds a counterexample from the original search without searching again. */
function asFound(
  model: AnyModel,
  whole: SubHistory,
  partition: PartitionKey,
  search: Search,
): Counterexample {
  const { ids, operations } = search.problem;
  const until = operations[search.blocked]?.return ?? Infinity;
  // `Model.hopeless` may prune paths before the responsible operation returns, so a prefix could be
  // too short.
  const subHistory = search.problem.model.hopeless === undefined
    ? prefixOf({ operations, ids: [...ids] }, until)
    : { operations, ids: [...ids] };
  return describe(model, whole, byCall(subHistory), partition, search, {
    minimal: false,
    verified: false,
  });
}

function describe(
  model: AnyModel,
  whole: SubHistory,
  subHistory: SubHistory,
  partition: PartitionKey,
  search: Search,
  proof: { readonly minimal: boolean; readonly verified: boolean },
): Counterexample {
  const original = new Map(whole.ids.map((id, i) => [id, whole.operations[i]!]));
  const open = subHistory.ids.filter((id, i) =>
    !isKnown(subHistory.operations[i]!) && isKnown(original.get(id)!)
  );
  const blocked = search.problem.ids[search.blocked] ?? -1;
  const all = new Set<string>();
  for (const id of search.refusedIn) {
    all.add(search.problem.model.describeState(search.states.state(id)));
  }
  const states = [...all].slice(0, STATES_SHOWN_MAX);
  return {
    partition,
    operations: subHistory.ids,
    open,
    blocked,
    ...proof,
    prefix: [...search.order()],
    states,
    explanation: [
      formatExplanation(model, subHistory, blocked, states, all.size, open),
      ...relatives(model, whole, subHistory, blocked),
    ].join(" "),
  };
}

/** Returns the model without its optimization hints, for re-verification. */
export function plain(model: AnyModel): AnyModel {
  return {
    name: model.name,
    init: () => model.init(),
    step: (state, operation) => model.step(state, operation),
    hash: (state) => model.hash(state),
    ...(model.equal === undefined ? {} : { equal: (a, b) => model.equal!(a, b) }),
    ...(model.usesProcess === undefined ? {} : { usesProcess: model.usesProcess }),
    describe: (operation) => model.describe(operation),
    describeState: (state) => model.describeState(state),
  };
}

function byCall({ operations, ids }: SubHistory): SubHistory {
  const order = ids.map((_, i) => i).sort((a, b) =>
    operations[a]!.call - operations[b]!.call || a - b
  );
  return { operations: order.map((i) => operations[i]!), ids: order.map((i) => ids[i]!) };
}

/** Formats the operation's node or process, its time or else its position, and its line. */
function where({ process, node, calledMs, line, call }: Operation): string {
  const who = typeof node === "string" ? node : `process ${process}`;
  const when = typeof calledMs === "number" ? ` at ${formatTime(calledMs)}` : "";
  if (line !== undefined) return `${who}${when}, line ${line}`;
  return who + (when || `, called at ${call}`);
}

/**
 * Times at or above this value are Unix timestamps instead of offsets from the start of the run.
 */
export const RUN_MS_MAX = 1e11;

function formatTime(timeMs: number): string {
  if (timeMs < RUN_MS_MAX) return `${(timeMs / 1000).toFixed(3)} s`;
  const parts = [timeMs / 3_600_000 % 24, timeMs / 60_000 % 60, timeMs / 1000 % 60];
  const clock = parts.map((part) => String(Math.floor(part)).padStart(2, "0")).join(":");
  return `${clock}.${String(Math.floor(timeMs % 1000)).padStart(3, "0")}`;
}

/** Returns a one-line description of an operation and of where it occurs in the history. */
export function describeOperation(model: AnyModel, operation: Operation): string {
  return `${model.describe(operation)} (${where(operation)})`;
}

/**
 * Mentions omitted writes that share a token with the blocked operation, which a reader would look
 * for.
 */
function relatives(
  model: AnyModel,
  whole: SubHistory,
  subHistory: SubHistory,
  blocked: number,
): string[] {
  const own = whole.operations[whole.ids.indexOf(blocked)];
  const tokens = own === undefined ? undefined : model.tokens?.(own);
  if (tokens === undefined || tokens.length === 0) return [];
  const inside = new Set(subHistory.ids);
  const found = whole.operations.filter((operation, i) =>
    !inside.has(whole.ids[i]!) && operation.call < (own!.return ?? Infinity) &&
    !model.observes?.(operation) &&
    model.tokens!(operation)?.some((token) => tokens.includes(token))
  );
  if (found.length === 0) return [];
  const named = found.slice(-RELATIVES_SHOWN_MAX).map((operation) =>
    describeOperation(model, operation)
  );
  return [
    `Omitted because they cannot explain it: ${found.length > named.length ? "… " : ""}${
      named.join(", ")
    }.`,
  ];
}

function formatExplanation(
  model: AnyModel,
  { operations, ids }: SubHistory,
  blocked: number,
  states: readonly string[],
  stateCount: number,
  open: readonly number[],
): string {
  const operation = operations[ids.indexOf(blocked)];
  if (operation === undefined) return "These operations have no valid linearization.";
  const parts = [
    `${describeOperation(model, operation)} cannot be linearized: no order of the ${ids.length} ` +
    `operation${ids.length === 1 ? "" : "s"} of this sub-history allows it.`,
  ];
  if (states.length > 0) {
    const more = stateCount > states.length ? ` (and ${stateCount - states.length} more)` : "";
    parts.push(
      `At every point where it could have taken effect, the state is ` +
        `${states.join(", or ")}${more}, which makes its response impossible.`,
    );
  }
  const unknown =
    operations.filter((other, i) => !isKnown(other) && !open.includes(ids[i]!)).length;
  if (unknown > 0) {
    parts.push(
      `${unknown} operation${unknown === 1 ? "" : "s"} of unknown outcome cannot explain it, ` +
        `whether applied or not.`,
    );
  }
  if (open.length > 0) {
    parts.push(
      `${open.length} call${
        open.length === 1 ? " was" : "s were"
      } still in flight at that point, but ` +
        `cannot explain it.`,
    );
  }
  return parts.join(" ");
}
