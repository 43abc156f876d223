// O(n log n) linearizability check for FIFO queues whose enqueued values are distinct. It uses the
// conditions of Henzinger, Sezgin and Vafeiadis, "Aspect-Oriented Linearizability Proofs" (2013),
// and constructs an order that satisfies them.
//
// 1. An element is certainly in the queue from the return of its enqueue to the call of its
//    dequeue. Each empty dequeue needs a point in its interval at which no element is certainly
//    present.
// 2. Those points split the elements into groups. Within a group, an element that must enter or
//    leave before another must precede it. The history is linearizable if and only if the points
//    exist and each group has such an order.
//
// Dequeues of unknown outcome are greedily assigned to elements that block others. If that does not
// yield a linearization, or if values repeat, the result is `inapplicable` and the general search
// decides.

import { isKnown, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import { valueKey } from "../models/values.ts";
import type { ZoneResult } from "./zones.ts";

const INAPPLICABLE: ZoneResult = { kind: "inapplicable" };

/** Lifetime of one enqueued value. */
interface Element {
  readonly enqueue: number;
  /** Index of the dequeue, or -1 if the element was never dequeued. */
  dequeue: number;
  /** Bounds: the element entered in [enterFrom, enterTo] and left in [leaveFrom, leaveTo]. */
  readonly enterFrom: number;
  enterTo: number;
  leaveFrom: number;
  leaveTo: number;
}

/** A dequeue that found the queue empty, and its linearization point. */
interface Empty {
  readonly operation: number;
  readonly at: number;
}

interface Span {
  readonly from: number;
  readonly to: number;
}

/** Checks one partition. The result refers to operations by their index in `operations`. */
export function checkQueue(model: AnyModel, operations: readonly Operation[]): ZoneResult {
  const found = collectElements(model, operations);
  if ("kind" in found) return found;
  const { elements, empties, unanswered } = found;
  if (unanswered.length === 0) return arrange(operations, elements, empties);
  // Elements removed by completed dequeues must have a valid order, whatever the other dequeues
  // did.
  const taken = arrange(operations, elements.filter(({ dequeue }) => dequeue !== -1), empties);
  if (taken.kind === "illegal") return taken;
  assignUnknownDequeues(operations, elements, empties, unanswered);
  const mended = arrange(operations, elements, empties);
  return mended.kind === "linearizable" ? mended : INAPPLICABLE;
}

/** Orders the operations of `elements` and the empty dequeues, or returns a conflict. */
function arrange(
  operations: readonly Operation[],
  elements: Element[],
  emptied: readonly number[],
): ZoneResult {
  const occupied = union(elements);
  const empties: Empty[] = [];
  for (const operation of emptied) {
    const { call, return: end } = operations[operation]!;
    const at = firstEmptyPosition(occupied, call);
    if (at > end!) {
      return { kind: "illegal", conflict: [operation, ...occupying(elements, call, end!)] };
    }
    empties.push({ operation, at });
  }
  empties.sort((a, b) => a.at - b.at || a.operation - b.operation);
  elements.sort((a, b) => a.leaveFrom < b.leaveFrom ? -1 : a.leaveFrom > b.leaveFrom ? 1 : 0);
  const order: number[] = [];
  let next = 0;
  let since = -Infinity;
  for (let i = 0; i <= empties.length; i++) {
    const until = empties[i]?.at ?? Infinity;
    const first = next;
    while (next < elements.length && elements[next]!.leaveFrom <= until) next++;
    const part = elements.slice(first, next);
    const sorted = inOrder(part);
    if (sorted.length < part.length) return { kind: "illegal", conflict: crossing(part) };
    place(sorted, since, order);
    if (i < empties.length) order.push(empties[i]!.operation);
    since = until;
  }
  return { kind: "linearizable", order: Int32Array.from(order) };
}

/**
 * Assigns dequeues of unknown outcome to elements that must have left the queue. Such an element
 * was certainly enqueued before a dequeued element or before an empty dequeue. The element with the
 * earliest deadline gets the earliest dequeue.
 */
function assignUnknownDequeues(
  operations: readonly Operation[],
  elements: readonly Element[],
  empties: readonly number[],
  unanswered: readonly number[],
): void {
  // An element's deadline is the earliest return of a dequeue that saw a later element or an empty
  // queue.
  const later = [
    ...elements.filter(({ dequeue }) => dequeue !== -1)
      .map(({ enterFrom, leaveTo }) => ({ since: enterFrom, until: leaveTo })),
    ...empties.map((i) => ({ since: operations[i]!.call, until: operations[i]!.return! })),
  ].sort((a, b) => b.since - a.since);
  const stuck: { readonly element: Element; readonly until: number }[] = [];
  let next = 0;
  let until = Infinity;
  const staying = elements.filter(({ dequeue }) => dequeue === -1)
    .sort((a, b) => b.enterTo - a.enterTo);
  for (const element of staying) {
    for (; next < later.length && later[next]!.since > element.enterTo; next++) {
      until = Math.min(until, later[next]!.until);
    }
    if (until < Infinity) stuck.push({ element, until });
  }
  stuck.sort((a, b) => a.until - b.until);
  const dequeues = unanswered.toSorted((a, b) => operations[a]!.call - operations[b]!.call);
  for (const [i, { element }] of stuck.slice(0, dequeues.length).entries()) {
    element.dequeue = dequeues[i]!;
    element.leaveFrom = Math.max(operations[dequeues[i]!]!.call, element.enterFrom);
  }
}

function collectElements(
  model: AnyModel,
  operations: readonly Operation[],
): ZoneResult | {
  readonly elements: Element[];
  readonly empties: readonly number[];
  readonly unanswered: readonly number[];
} {
  const byValue = new Map<string | number, Element>();
  const accesses = operations.map((operation) => model.queueAccess?.(operation));
  for (let i = 0; i < operations.length; i++) {
    const access = accesses[i];
    if (access === undefined) return INAPPLICABLE;
    if (access.kind !== "enqueue") continue;
    const key = valueKey(access.value);
    if (byValue.has(key)) return INAPPLICABLE;
    const { call, return: end } = operations[i]!;
    byValue.set(key, {
      enqueue: i,
      dequeue: -1,
      enterFrom: call,
      enterTo: end ?? Infinity,
      leaveFrom: Infinity,
      leaveTo: Infinity,
    });
  }
  const empties: number[] = [];
  const unanswered: number[] = [];
  for (let i = 0; i < operations.length; i++) {
    const access = accesses[i]!;
    if (access.kind === "empty") empties.push(i);
    if (access.kind === "unanswered") unanswered.push(i);
    if (access.kind !== "dequeue") continue;
    const element = byValue.get(valueKey(access.value));
    if (element === undefined) return { kind: "illegal", conflict: [i] };
    if (element.dequeue !== -1) {
      return { kind: "illegal", conflict: [element.enqueue, element.dequeue, i] };
    }
    const { call, return: end } = operations[i]!;
    if (end! < element.enterFrom) return { kind: "illegal", conflict: [i, element.enqueue] };
    element.dequeue = i;
    element.leaveFrom = Math.max(call, element.enterFrom);
    element.leaveTo = end!;
    element.enterTo = Math.min(element.enterTo, end!);
  }
  // Drop enqueues of unknown outcome whose element was never dequeued.
  const elements = [...byValue.values()].filter(({ enqueue, dequeue }) =>
    dequeue !== -1 || isKnown(operations[enqueue]!)
  );
  return { elements, empties, unanswered };
}

/** Returns the disjoint open intervals in which the queue is certainly not empty, in order. */
function union(elements: readonly Element[]): Span[] {
  const spans = elements.filter(({ enterTo, leaveFrom }) => enterTo < leaveFrom)
    .sort((a, b) => a.enterTo - b.enterTo);
  const merged: { from: number; to: number }[] = [];
  for (const { enterTo: from, leaveFrom: to } of spans) {
    const last = merged.at(-1);
    if (last !== undefined && from < last.to) last.to = Math.max(last.to, to);
    else merged.push({ from, to });
  }
  return merged;
}

/** Returns the earliest position at or after `call` at which the queue may be empty. */
function firstEmptyPosition(occupied: readonly Span[], call: number): number {
  let low = 0;
  let high = occupied.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (occupied[middle]!.from < call) low = middle + 1;
    else high = middle;
  }
  const last = occupied[low - 1];
  return last !== undefined && call < last.to ? last.to : call;
}

/**
 * Returns the operations of a smallest set of elements that keep the queue non-empty from `call` to
 * `end`.
 */
function occupying(elements: readonly Element[], call: number, end: number): number[] {
  const spans = elements.filter(({ enterTo, leaveFrom }) => enterTo < leaveFrom && leaveFrom > call)
    .sort((a, b) => a.enterTo - b.enterTo);
  const chosen: Element[] = [];
  let until = call;
  for (let next = 0; until <= end;) {
    let longest = spans[next]!;
    for (; next < spans.length && spans[next]!.enterTo < until; next++) {
      if (spans[next]!.leaveFrom > longest.leaveFrom) longest = spans[next]!;
    }
    chosen.push(longest);
    until = longest.leaveFrom;
  }
  return operationsOf(chosen);
}

function operationsOf(elements: readonly Element[]): number[] {
  return elements.flatMap(({ enqueue, dequeue }) =>
    dequeue === -1 ? [enqueue] : [enqueue, dequeue]
  );
}

type Time = "enterFrom" | "enterTo" | "leaveFrom" | "leaveTo";

function sortedBy(elements: readonly Element[], time: Time): readonly Element[] {
  return elements.toSorted((a, b) => a[time] < b[time] ? -1 : a[time] > b[time] ? 1 : 0);
}

/**
 * Sorts the elements topologically by their enter and leave intervals. Returns fewer on a cycle.
 */
function inOrder(elements: readonly Element[]): Element[] {
  if (elements.length < 2) return [...elements];
  const done = new Set<Element>();
  const halfReady = new Set<Element>();
  const ready: Element[] = [];
  /**
   * Returns a function that marks the elements with no remaining predecessor at one end of the
   * queue.
   */
  const gate = (from: "enterFrom" | "leaveFrom", to: "enterTo" | "leaveTo") => {
    const byFrom = sortedBy(elements, from);
    const byTo = sortedBy(elements, to);
    let next = 0;
    let first = 0;
    return () => {
      while (first < byTo.length && done.has(byTo[first]!)) first++;
      if (first === byTo.length) return;
      const until = byTo[first]![to];
      for (; next < byFrom.length && byFrom[next]![from] <= until; next++) {
        const element = byFrom[next]!;
        if (halfReady.delete(element)) ready.push(element);
        else halfReady.add(element);
      }
    };
  };
  const entrance = gate("enterFrom", "enterTo");
  const exit = gate("leaveFrom", "leaveTo");
  const order: Element[] = [];
  for (;;) {
    entrance();
    exit();
    const element = ready.pop();
    if (element === undefined) return order;
    done.add(element);
    order.push(element);
  }
}

/**
 * Returns the operations of two elements that violate FIFO order. Such a pair exists if `inOrder`
 * fails.
 */
function crossing(elements: readonly Element[]): number[] {
  const byEnterTo = sortedBy(elements, "enterTo");
  let next = 0;
  let stays: Element | undefined;
  for (const element of sortedBy(elements, "enterFrom")) {
    for (; byEnterTo[next]!.enterTo < element.enterFrom; next++) {
      const earlier = byEnterTo[next]!;
      if (stays === undefined || earlier.leaveFrom > stays.leaveFrom) stays = earlier;
    }
    if (stays !== undefined && element.leaveTo < stays.leaveFrom) {
      return operationsOf([stays, element]);
    }
  }
  return operationsOf(elements);
}

/**
 * Appends the elements' operations to `order`, each at its earliest possible point at or after
 * `since`.
 */
function place(elements: readonly Element[], since: number, order: number[]): void {
  let entered = 0;
  let enteredAt = since;
  let leftAt = since;
  for (const { leaveFrom, dequeue } of elements) {
    leftAt = Math.max(leftAt, leaveFrom);
    while (entered < elements.length) {
      const at = Math.max(enteredAt, elements[entered]!.enterFrom);
      if (at > leftAt) break;
      enteredAt = at;
      order.push(elements[entered++]!.enqueue);
    }
    if (dequeue !== -1) order.push(dequeue);
  }
}
