// Fast path that tests two candidate orders before any search: call order, which works if
// operations rarely overlap, and the order of the log positions that responses report. A candidate
// is verified against the model. A failed candidate generally proves nothing.

import { isKnown, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import { findFlaw } from "./verify.ts";

/** Number of steps between timeout checks. Steps on large states can be slow. */
const STEPS_LOOK = 128;

export type RecordOrder =
  | { readonly order: Int32Array }
  /** Index of an impossible operation. No operations overlap up to it, so no other order exists. */
  | { readonly blocked: number };

/**
 * Tests whether call order is a linearization. Returns undefined if the test is inconclusive, the
 * operations are not sorted by call, an outcome is unknown, or `isOver` returns true.
 */
export function tryRecordOrder(
  model: AnyModel,
  operations: readonly Operation[],
  isOver: () => boolean,
): RecordOrder | undefined {
  let state: unknown = model.init();
  let latestReturn = -Infinity;
  let overlap = false;
  for (let i = 0; i < operations.length; i++) {
    const operation = operations[i]!;
    if (!isKnown(operation) || (i > 0 && operations[i - 1]!.call > operation.call)) {
      return undefined;
    }
    if (operation.call <= latestReturn) overlap = true;
    latestReturn = Math.max(latestReturn, operation.return!);
    state = model.step(state, operation);
    if (state === undefined) {
      for (let later = i + 1; !overlap && later < operations.length; later++) {
        overlap = operations[later]!.call <= latestReturn;
      }
      return overlap ? undefined : { blocked: i };
    }
    if (i % STEPS_LOOK === STEPS_LOOK - 1 && isOver()) return undefined;
  }
  const order = new Int32Array(operations.length);
  for (let i = 0; i < order.length; i++) order[i] = i;
  return { order };
}

/**
 * Sorts the known operations by applied position. At equal positions, writes precede reads, and
 * ties are broken by call. Returns undefined if a response has no position.
 */
export function appliedOrder(
  model: AnyModel,
  operations: readonly Operation[],
): Int32Array | undefined {
  const known: number[] = [];
  for (let i = 0; i < operations.length; i++) {
    if (!isKnown(operations[i]!)) continue;
    if (operations[i]!.applied === undefined) return undefined;
    known.push(i);
  }
  const reads = Uint8Array.from(operations, (operation) => model.observes?.(operation) ? 1 : 0);
  return Int32Array.from(known).sort((a, b) =>
    operations[a]!.applied! - operations[b]!.applied! || reads[a]! - reads[b]! ||
    operations[a]!.call - operations[b]!.call || a - b
  );
}

/**
 * Returns a linearization based on applied positions, or undefined. An operation of unknown outcome
 * is inserted only directly before an operation that is impossible without it.
 */
export function findWitness(
  model: AnyModel,
  operations: readonly Operation[],
  isOver: () => boolean = () => false,
): Int32Array | undefined {
  const order = appliedOrder(model, operations);
  if (order === undefined) return undefined;
  const full = withUnknown(model, operations, order, isOver);
  return full !== undefined && findFlaw(model, operations, full) === undefined ? full : undefined;
}

function withUnknown(
  model: AnyModel,
  operations: readonly Operation[],
  order: Int32Array,
  isOver: () => boolean,
): Int32Array | undefined {
  const unknown: number[] = [];
  for (let i = 0; i < operations.length; i++) if (!isKnown(operations[i]!)) unknown.push(i);
  const result: number[] = [];
  let state: unknown = model.init();
  for (const i of order) {
    const operation = operations[i]!;
    let next = model.step(state, operation);
    for (let u = 0; next === undefined && u < unknown.length; u++) {
      const candidate = operations[unknown[u]!]!;
      if (candidate.call > operation.return!) continue;
      const between = model.step(state, candidate);
      if (between === undefined) continue;
      next = model.step(between, operation);
      if (next !== undefined) result.push(...unknown.splice(u, 1));
    }
    if (next === undefined) return undefined;
    state = next;
    result.push(i);
    if (result.length % STEPS_LOOK === 0 && isOver()) return undefined;
  }
  return Int32Array.from(result);
}

/**
 * Two operations whose applied positions contradict real time: `first` returned before `second` was
 * called.
 */
export interface AppliedContradiction {
  readonly first: number;
  readonly second: number;
}

/**
 * Rewrites the operations' intervals so that every linearization must follow the applied order.
 * Reads at the same position keep their recorded overlap, and operations of unknown outcome stay
 * optional. Returns undefined if a response has no position.
 */
export function boundByApplied(
  model: AnyModel,
  operations: readonly Operation[],
): Operation[] | AppliedContradiction | undefined {
  const order = appliedOrder(model, operations);
  if (order === undefined) return undefined;
  const group = new Int32Array(order.length);
  let latest = -1;
  for (let at = 0; at < order.length; at++) {
    const operation = operations[order[at]!]!;
    if (latest >= 0 && operation.return! < operations[latest]!.call) {
      return { first: order[at]!, second: latest };
    }
    if (latest < 0 || operation.call > operations[latest]!.call) latest = order[at]!;
    if (at === 0) continue;
    const before = operations[order[at - 1]!]!;
    const together = before.applied === operation.applied &&
      model.observes?.(before) === true && model.observes?.(operation) === true;
    group[at] = group[at - 1]! + (together ? 0 : 1);
  }
  const bound: Operation[] = [...operations];
  for (let from = 0; from < order.length;) {
    let to = from + 1;
    while (to < order.length && group[to] === group[from]) to++;
    placeGroup(bound, operations, order.subarray(from, to), 2 * group[from]!);
    from = to;
  }
  for (let i = 0; i < operations.length; i++) {
    const operation = operations[i]!;
    if (isKnown(operation)) continue;
    // The operation must still follow every operation that returned before its call.
    let after = -1;
    for (let at = order.length - 1; at >= 0 && after < 0; at--) {
      if (operations[order[at]!]!.return! < operation.call) after = group[at]!;
    }
    bound[i] = { ...operation, call: 2 * after + 1.5 };
  }
  return bound;
}

/** Rescales the intervals of a group into [start, start + 1], preserving their relative order. */
function placeGroup(
  bound: Operation[],
  operations: readonly Operation[],
  members: Int32Array,
  start: number,
): void {
  const positions = new Set<number>();
  for (const i of members) positions.add(operations[i]!.call).add(operations[i]!.return!);
  const rank = new Map([...positions].sort((a, b) => a - b).map((position, at) => [position, at]));
  const scale = 1 / positions.size;
  for (const i of members) {
    const { call, return: end } = operations[i]!;
    bound[i] = {
      ...operations[i]!,
      call: start + rank.get(call)! * scale,
      return: start + rank.get(end!)! * scale,
    };
  }
}
