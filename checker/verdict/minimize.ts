// Minimizes a counterexample with delta debugging (Zeller and Hildebrandt, "Simplifying and
// isolating failure-inducing input", 2002).
//
// An arbitrary subset of a linearizable history can be illegal (for example, a read without its
// write), so an illegal subset proves nothing. The minimizer therefore makes only removals that
// preserve linearizability:
//
// - Operations called after some position. Operations that return after it become open (prefix
//   closure).
// - Operations that do not change the state.
// - All operations that are connected through shared tokens (`Model.tokens`).
// - Operations that returned before the call of an operation that determines the entire state
//   (`Model.beginning`). Operations that overlap it become open.
// - Operations of unknown outcome on which nothing can depend (`Model.irrelevant`).

import { isKnown, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import type { PagePool } from "../search/configurations.ts";
import { encodeHistory } from "../search/encoded_history.ts";
import { Search } from "../search/search.ts";

/** Resource limits shared by all searches of one minimization. */
export interface Budget {
  stepsLeft: number;
  readonly sizeBytesMax: number;
  readonly expired: () => boolean;
}

/** A subset of a history: operations in call order, and their indexes in the full history. */
export interface SubHistory {
  readonly operations: readonly Operation[];
  readonly ids: readonly number[];
}

export interface Minimized {
  readonly subHistory: SubHistory;
  readonly minimal: boolean;
}

/** Maximum number of operations tried as a new start of the sub-history, latest first. */
const BEGINNINGS_TRIED_MAX = 40;

/**
 * Searches a sub-history and charges the steps to `budget`. Returns undefined if the budget runs
 * out.
 */
export function searchAll(
  model: AnyModel,
  { operations, ids }: SubHistory,
  budget: Budget,
  pool: PagePool,
): { readonly search: Search; readonly legal: boolean } | undefined {
  if (budget.stepsLeft <= 0 || budget.expired()) return undefined;
  const search = new Search(encodeHistory(model, operations, Int32Array.from(ids)), pool);
  const slice = 100_000;
  for (;;) {
    const before = search.steps;
    const outcome = search.run(
      Math.min(slice, budget.stepsLeft),
      budget.sizeBytesMax,
      budget.expired,
    );
    budget.stepsLeft -= search.steps - before;
    if (outcome === "linearizable" || outcome === "illegal") {
      search.release();
      return { search, legal: outcome === "linearizable" };
    }
    if (outcome === "memory-exhausted" || budget.stepsLeft <= 0 || budget.expired()) {
      search.release();
      return undefined;
    }
  }
}

/** Truncates the sub-history after position `until`. Operations that return later become open. */
export function prefixOf({ operations, ids }: SubHistory, until: number): SubHistory {
  const kept: Operation[] = [];
  const keptIds: number[] = [];
  operations.forEach((operation, i) => {
    if (operation.call > until) return;
    const open = isKnown(operation) && operation.return! > until;
    kept.push(open ? { ...operation, return: undefined } : operation);
    keptIds.push(ids[i]!);
  });
  return { operations: kept, ids: keptIds };
}

/**
 * Finds the shortest illegal prefix of an illegal sub-history by binary search, trying `guess`
 * first.
 */
export function shortestPrefix(
  model: AnyModel,
  whole: SubHistory,
  guess: number,
  budget: Budget,
  pool: PagePool,
): Minimized {
  const ends = whole.operations.filter(isKnown).map((operation) => operation.return!)
    .sort((a, b) => a - b);
  let low = 0;
  let high = ends.length - 1;
  let minimal = true;
  const illegalAt = (i: number) => {
    const result = searchAll(model, prefixOf(whole, ends[i]!), budget, pool);
    // An undecided prefix is treated as legal, so the result may not be the shortest.
    if (result === undefined) minimal = false;
    return result !== undefined && !result.legal;
  };
  const guessed = ends.indexOf(guess);
  if (guessed >= 0) {
    if (illegalAt(guessed)) high = guessed;
    else low = guessed + 1;
    if (high === guessed && (guessed === 0 || !illegalAt(guessed - 1))) low = guessed;
  }
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (illegalAt(middle)) high = middle;
    else low = middle + 1;
  }
  return { subHistory: prefixOf(whole, ends[high] ?? Infinity), minimal };
}

/** Removes operations until no more can be removed or the budget runs out. */
export function minimize(
  model: AnyModel,
  start: SubHistory,
  budget: Budget,
  pool: PagePool,
): Minimized {
  let current = withoutIrrelevant(model, start);
  let minimal = true;
  // ID of the operation that replaces the removed past. It must not be removed.
  let beginning = -1;
  const staysIllegal = (candidate: SubHistory) => {
    const result = searchAll(model, candidate, budget, pool);
    if (result === undefined) minimal = false;
    return result !== undefined && !result.legal;
  };
  if (!staysIllegal(current)) return { subHistory: start, minimal: false };
  for (let before = -1; before !== current.ids.length && minimal;) {
    before = current.ids.length;
    const past = withoutPast(model, current, staysIllegal);
    beginning = past?.beginning ?? beginning;
    current = past?.subHistory ?? current;
    for (const unitsOf of [observersOf, tokenGroups]) {
      const units = unitsOf(model, current).filter((unit) => !unit.has(beginning));
      current = removeUnits(current, units, staysIllegal);
    }
    current = withoutIrrelevant(model, current);
  }
  return { subHistory: current, minimal };
}

/**
 * Removes independently removable units in chunks of halving size, while the history stays illegal.
 */
function removeUnits(
  start: SubHistory,
  units: readonly ReadonlySet<number>[],
  staysIllegal: (candidate: SubHistory) => boolean,
): SubHistory {
  let current = start;
  let left = units;
  for (let size = left.length; size >= 1 && left.length > 0; size = Math.floor(size / 2)) {
    const kept: ReadonlySet<number>[] = [];
    for (let from = 0; from < left.length; from += size) {
      const chunk = left.slice(from, from + size);
      const candidate = without(current, new Set(chunk.flatMap((unit) => [...unit])));
      if (candidate.ids.length > 0 && staysIllegal(candidate)) current = candidate;
      else kept.push(...chunk);
    }
    left = kept;
  }
  return current;
}

function without({ operations, ids }: SubHistory, gone: ReadonlySet<number>): SubHistory {
  const keep = ids.map((id) => !gone.has(id));
  return { operations: operations.filter((_, i) => keep[i]), ids: ids.filter((_, i) => keep[i]) };
}

/** Returns one removable unit per observer. */
function observersOf(model: AnyModel, { operations, ids }: SubHistory): ReadonlySet<number>[] {
  return ids.filter((_, i) => model.observes?.(operations[i]!)).map((id) => new Set([id]));
}

/**
 * Returns the groups of operations connected by shared tokens, or none if any operation lacks
 * tokens.
 */
function tokenGroups(model: AnyModel, { operations, ids }: SubHistory): ReadonlySet<number>[] {
  if (model.tokens === undefined) return [];
  const parent = new Map<string | number, string | number>();
  const find = (token: string | number): string | number => {
    let root = token;
    while (parent.get(root) !== root) root = parent.get(root)!;
    parent.set(token, root);
    return root;
  };
  const tokensOf: (readonly (string | number)[])[] = [];
  for (const operation of operations) {
    const tokens = model.tokens(operation);
    if (tokens === undefined) return [];
    tokensOf.push(tokens);
    for (const token of tokens) {
      if (!parent.has(token)) parent.set(token, token);
      parent.set(find(token), find(tokens[0]!));
    }
  }
  const groups = new Map<string | number, Set<number>>();
  tokensOf.forEach((tokens, i) => {
    if (tokens.length === 0) return;
    const root = find(tokens[0]!);
    const group = groups.get(root);
    if (group === undefined) groups.set(root, new Set([ids[i]!]));
    else group.add(ids[i]!);
  });
  return [...groups.values()];
}

/**
 * Removes everything before the latest state-determining operation that leaves the rest illegal.
 * This is sound because, in any linearization, the suffix from that operation onwards is a
 * linearization too. Overlapping operations may fall on either side, so they become open.
 */
function withoutPast(
  model: AnyModel,
  current: SubHistory,
  staysIllegal: (candidate: SubHistory) => boolean,
): { readonly subHistory: SubHistory; readonly beginning: number } | undefined {
  const { operations, ids } = current;
  const beginnings = operations.map((_, i) => i).filter((i) => isKnown(operations[i]!))
    .sort((a, b) => operations[b]!.return! - operations[a]!.return!);
  let tried = 0;
  for (const i of beginnings) {
    const first = beginningOf(model, operations[i]!);
    if (first === undefined) continue;
    if (++tried > BEGINNINGS_TRIED_MAX) break;
    const kept = ids.map((_, k) => k).filter((k) =>
      !isKnown(operations[k]!) || operations[k]!.return! >= first.call
    );
    const candidate = {
      operations: kept.map((k) => {
        const operation = operations[k]!;
        if (k === i) return first;
        return isKnown(operation) && operation.call <= first.return!
          ? { ...operation, return: undefined }
          : operation;
      }),
      ids: kept.map((k) => ids[k]!),
    };
    if (staysIllegal(candidate)) {
      const subHistory = withoutIrrelevant(model, candidate);
      return subHistory.ids.length < ids.length ? { subHistory, beginning: ids[i]! } : undefined;
    }
  }
  return undefined;
}

function beginningOf(model: AnyModel, operation: Operation): Operation | undefined {
  return model.beginning?.(operation) ?? (model.resets?.(operation) ? operation : undefined);
}

function withoutIrrelevant(model: AnyModel, subHistory: SubHistory): SubHistory {
  const { operations, ids } = subHistory;
  const gone = new Set<number>();
  operations.forEach((operation, i) => {
    if (!isKnown(operation) && model.observes?.(operation)) gone.add(ids[i]!);
  });
  for (const i of model.irrelevant?.(operations) ?? []) gone.add(ids[i]!);
  return gone.size === 0 ? subHistory : without(subHistory, gone);
}
