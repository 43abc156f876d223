// Explains a `cyclic-versions` anomaly by finding a shortest cycle of one key's versions and the
// transactions that order them.

import type { VersionOrder } from "./consistency.ts";

/**
 * A transaction's access to the key. `found` and `left` are equal if it only read or only wrote.
 */
export interface Touch {
  readonly transaction: number;
  readonly process: number;
  readonly found: number;
  readonly left: number;
  readonly call: number;
  readonly end: number;
}

/** An edge of the cycle: version `before` precedes version `after`. */
export interface VersionStep {
  readonly before: number;
  readonly after: number;
  /**
   * Transactions that accessed `before` and `after`. They are equal if one overwrote `before` with
   * `after`.
   */
  readonly first: number;
  readonly second: number;
}

/** Maximum number of accesses, because the search is quadratic in them. */
const TOUCHES_MAX = 1_000;

/**
 * Returns a shortest cycle of versions.
 *
 * @param touches Accesses to the cyclic versions, in recorded order.
 * @returns Undefined if there are too many accesses or `orders` produce no cycle.
 */
export function findVersionCycle(
  touches: readonly Touch[],
  orders: readonly VersionOrder[],
): readonly VersionStep[] | undefined {
  if (touches.length > TOUCHES_MAX) return undefined;
  const next = new Map<number, VersionStep[]>();
  const add = (before: number, after: number, first: Touch, second: Touch) => {
    if (before === after) return;
    const step = { before, after, first: first.transaction, second: second.transaction };
    const known = next.get(before);
    if (known === undefined) next.set(before, [step]);
    else if (!known.some((other) => other.after === after)) known.push(step);
  };
  const inTurn = orders.includes("sequential-keys");
  const inTime = orders.includes("linearizable-keys");
  for (const one of touches) add(one.found, one.left, one, one);
  for (const one of touches) {
    for (const other of touches) {
      if (one.end >= other.call) continue;
      if (inTime || inTurn && one.process === other.process) add(one.left, other.found, one, other);
    }
  }
  let shortest: readonly VersionStep[] | undefined;
  for (const start of next.keys()) {
    const circle = findCycleFrom(start, next);
    if (circle !== undefined && !(shortest !== undefined && shortest.length <= circle.length)) {
      shortest = circle;
    }
  }
  return shortest;
}

function findCycleFrom(
  start: number,
  next: ReadonlyMap<number, readonly VersionStep[]>,
): readonly VersionStep[] | undefined {
  const cameBy = new Map<number, VersionStep>();
  const queue = [start];
  for (const version of queue) {
    for (const step of next.get(version) ?? []) {
      if (cameBy.has(step.after)) continue;
      cameBy.set(step.after, step);
      if (step.after !== start) {
        queue.push(step.after);
        continue;
      }
      const circle = [step];
      while (circle[0]!.before !== start) circle.unshift(cameBy.get(circle[0]!.before)!);
      return circle;
    }
  }
  return undefined;
}
