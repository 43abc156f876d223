// O(n log n) detection of stale reads and reads of unwritten values. It works even if values
// repeat, but can only prove a history illegal, never linearizable.
//
// Suppose that `r` observed value v, and `o` read or wrote a different value and returned before
// `r` was called. A write of v that returned before `o` was called took effect before `o`. If that
// is true of every write of v called before `r` returned, nothing wrote v between `o` and `r`, so
// the history is illegal.

import { isKnown, type Operation } from "../history/types.ts";
import type { AnyModel, Flow } from "../models/model.ts";
import { valueKey } from "../models/values.ts";
import type { Reduced } from "./zones.ts";

type Key = string | number;

interface Source {
  readonly call: number;
  /** Latest return among this write and all writes of the same value that were called earlier. */
  latestReturn: number;
}

/**
 * A violation: the impossible read, preceded by the operation that proves it stale, if there is
 * one.
 */
export interface Unsourced {
  readonly conflict: readonly number[];
  readonly reduced: Reduced;
}

/** Checks one partition. Returns undefined if it finds no violation. */
export function findStaleRead(
  model: AnyModel,
  operations: readonly Operation[],
): Unsourced | undefined {
  if (model.flow === undefined) return undefined;
  const flows = operations.map((operation) => model.flow!(operation));
  const sources = indexWrites(model, operations, flows);
  const finders: number[] = [];
  const showing: number[] = [];
  operations.forEach((operation, i) => {
    if (!isKnown(operation)) return;
    if (flows[i]?.found !== undefined) finders.push(i);
    if (flows[i]?.left !== undefined) showing.push(i);
  });
  finders.sort((a, b) => operations[a]!.call - operations[b]!.call);
  showing.sort((a, b) => operations[a]!.return! - operations[b]!.return!);
  const latest = new LatestTwo(operations);
  let next = 0;
  for (const finder of finders) {
    const { call, return: end } = operations[finder]!;
    for (; next < showing.length && operations[showing[next]!]!.return! < call; next++) {
      latest.add(showing[next]!, valueKey(flows[showing[next]!]!.left));
    }
    const found = valueKey(flows[finder]!.found);
    const before = lastBefore(sources.get(found) ?? [], end!);
    const other = latest.besides(found);
    if (before === undefined) return proof(model, operations, [finder]);
    if (other !== undefined && before.latestReturn < operations[other]!.call) {
      return proof(model, operations, [other, finder]);
    }
  }
  return undefined;
}

/** Returns the possible writes of each value, sorted by call. */
function indexWrites(
  model: AnyModel,
  operations: readonly Operation[],
  flows: readonly (Flow | undefined)[],
): ReadonlyMap<Key, readonly Source[]> {
  const sources = new Map<Key, Source[]>();
  const add = (value: Key, call: number, latestReturn: number) => {
    const own = sources.get(value);
    if (own === undefined) sources.set(value, [{ call, latestReturn }]);
    else own.push({ call, latestReturn });
  };
  add(valueKey(model.initialValue), -Infinity, -Infinity);
  operations.forEach((operation, i) => {
    const { found, left } = flows[i] ?? {};
    if (left === undefined) return;
    const value = valueKey(left);
    if (found !== undefined && valueKey(found) === value) return;
    add(value, operation.call, isKnown(operation) ? operation.return! : Infinity);
  });
  for (const own of sources.values()) {
    own.sort((a, b) => a.call - b.call);
    for (let i = 1; i < own.length; i++) {
      own[i]!.latestReturn = Math.max(own[i]!.latestReturn, own[i - 1]!.latestReturn);
    }
  }
  return sources;
}

/** Returns the last write that was called at or before `end`. */
function lastBefore(sources: readonly Source[], end: number): Source | undefined {
  let low = 0;
  let high = sources.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (sources[middle]!.call <= end) low = middle + 1;
    else high = middle;
  }
  return sources[low - 1];
}

/**
 * Tracks the latest-called operation, and the latest-called operation that left a different value.
 */
class LatestTwo {
  readonly #operations: readonly Operation[];
  readonly #latest: { readonly operation: number; readonly left: Key }[] = [];

  constructor(operations: readonly Operation[]) {
    this.#operations = operations;
  }

  add(operation: number, left: Key): void {
    const others = this.#latest.filter((one) =>
      one.left !== left || this.#callOf(one.operation) >= this.#callOf(operation)
    );
    if (others.some((one) => one.left === left)) return;
    others.push({ operation, left });
    others.sort((a, b) => this.#callOf(b.operation) - this.#callOf(a.operation));
    this.#latest.splice(0, this.#latest.length, ...others.slice(0, 2));
  }

  besides(value: Key): number | undefined {
    return this.#latest.find(({ left }) => left !== value)?.operation;
  }

  #callOf(operation: number): number {
    return this.#operations[operation]!.call;
  }
}

/**
 * Builds the violation. The first of two operations becomes a write that replaces all earlier
 * history.
 */
function proof(
  model: AnyModel,
  operations: readonly Operation[],
  conflict: readonly number[],
): Unsourced {
  return {
    conflict,
    reduced: {
      operations: conflict.map((position, i) => {
        const operation = operations[position]!;
        return i < conflict.length - 1 ? model.beginning?.(operation) ?? operation : operation;
      }),
    },
  };
}
