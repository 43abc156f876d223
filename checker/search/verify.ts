// Verifies in linear time that an order is a linearization, independently of the search that found
// it.

import { isKnown, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";

/** The reason that an order is not a linearization. `at` is an index into the order. */
export interface Flaw {
  readonly at: number;
  readonly reason: "repeated" | "too-late" | "impossible" | "missing";
}

/**
 * Returns the first violation in `order`, or undefined if it is a linearization. The order must
 * contain each operation of known outcome exactly once, respect real-time precedence, and produce
 * every recorded response in the model. Operations of unknown outcome are optional.
 */
export function findFlaw(
  model: AnyModel,
  operations: readonly Operation[],
  order: ArrayLike<number>,
): Flaw | undefined {
  const placed = new Uint8Array(operations.length);
  let state: unknown = model.init();
  let latestCall = -Infinity;
  for (let at = 0; at < order.length; at++) {
    const i = order[at]!;
    const operation = operations[i]!;
    if (placed[i] === 1) return { at, reason: "repeated" };
    placed[i] = 1;
    // An earlier operation in the order was called after this one returned.
    if (isKnown(operation) && operation.return! < latestCall) return { at, reason: "too-late" };
    latestCall = Math.max(latestCall, operation.call);
    const next = model.step(state, operation);
    if (next === undefined) return { at, reason: "impossible" };
    state = next;
  }
  for (let i = 0; i < operations.length; i++) {
    if (placed[i] === 0 && isKnown(operations[i]!)) return { at: order.length, reason: "missing" };
  }
  return undefined;
}
