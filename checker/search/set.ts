// O(n log n) linearizability check for grow-only sets with distinct elements and full reads.
// Returns `inapplicable` for any other history.
//
// The results of the reads must form a chain under inclusion. Each add must follow every read that
// lacks its element and precede every read that contains it. This determines the order, except
// among equal reads and among elements first seen by the same read, which are sorted by call. The
// history is linearizable if and only if that order respects real time.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import { canonical } from "../models/values.ts";
import type { ZoneResult } from "./zones.ts";

const INAPPLICABLE: ZoneResult = { kind: "inapplicable" };

interface Read {
  readonly operation: number;
  readonly elements: ReadonlySet<string>;
}

/** Checks one partition. The result refers to operations by their index in `operations`. */
export function checkSet(model: AnyModel, operations: readonly Operation[]): ZoneResult {
  const adds = new Map<string, number>();
  const reads: Read[] = [];
  for (let i = 0; i < operations.length; i++) {
    const access = model.setAccess?.(operations[i]!);
    if (access === undefined) return INAPPLICABLE;
    if (access.kind === "add") {
      if (adds.has(access.element)) return INAPPLICABLE;
      adds.set(access.element, i);
    } else if (isKnown(operations[i]!)) reads.push({ operation: i, elements: access.elements });
  }
  for (const read of reads) {
    const output = operations[read.operation]!.output as readonly Json[];
    if (!Array.isArray(output) || output.length <= read.elements.size) continue;
    const unseen = new Set(read.elements);
    return proof(
      operations,
      adds,
      [read],
      [output.map(canonical).find((element) => !unseen.delete(element))!],
    );
  }
  const callOf = (operation: number) => operations[operation]!.call;
  reads.sort((a, b) =>
    a.elements.size - b.elements.size || callOf(a.operation) - callOf(b.operation)
  );
  const order: number[] = [];
  const appendAdds = (some: number[]) => {
    for (const add of some.sort((a, b) => callOf(a) - callOf(b))) order.push(add);
  };
  const seen = new Set<string>();
  for (let i = 0; i < reads.length; i++) {
    const { operation, elements } = reads[i]!;
    const first: number[] = [];
    for (const element of elements) {
      if (seen.has(element)) continue;
      seen.add(element);
      const add = adds.get(element);
      if (add === undefined) return { kind: "illegal", conflict: [operation] };
      first.push(add);
    }
    if (seen.size > elements.size) {
      // The previous read is no larger but has an element that this read lacks, so neither includes
      // the other.
      const before = reads[i - 1]!;
      return proof(
        operations,
        adds,
        [before, reads[i]!],
        [missing(before.elements, elements), missing(elements, before.elements)],
      );
    }
    appendAdds(first);
    order.push(operation);
  }
  appendAdds(
    [...adds].filter(([element, add]) => !seen.has(element) && isKnown(operations[add]!))
      .map(([, add]) => add),
  );
  let latest = -1;
  for (const operation of order) {
    if (latest !== -1 && (operations[operation]!.return ?? Infinity) < callOf(latest)) {
      return swapped(operations, adds, reads, latest, operation);
    }
    if (latest === -1 || callOf(operation) > callOf(latest)) latest = operation;
  }
  return { kind: "linearizable", order: Int32Array.from(order) };
}

/** Returns an element of `some` that is not in `others`. */
function missing(some: ReadonlySet<string>, others: ReadonlySet<string>): string {
  for (const element of some) if (!others.has(element)) return element;
  throw new Error("expected the first set to have an element that the second lacks");
}

/**
 * Builds the conflict for a real-time violation: `later` returned before `earlier` was called, but
 * the reads require the opposite order.
 */
function swapped(
  operations: readonly Operation[],
  adds: ReadonlyMap<string, number>,
  reads: readonly Read[],
  earlier: number,
  later: number,
): ZoneResult {
  const readOf = (operation: number) => reads.find((read) => read.operation === operation);
  const elementOf = (operation: number) => [...adds].find(([, add]) => add === operation)![0];
  const [first, second] = [readOf(earlier), readOf(later)];
  if (first !== undefined && second !== undefined) {
    return proof(operations, adds, [first, second], [missing(second.elements, first.elements)]);
  }
  const read = first ?? second;
  if (read !== undefined) {
    return proof(operations, adds, [read], [elementOf(first === undefined ? earlier : later)]);
  }
  // Both operations are adds, so some read contains the first element but not the second.
  const [element, other] = [elementOf(earlier), elementOf(later)];
  return proof(
    operations,
    adds,
    [reads.find(({ elements }) => elements.has(element))!],
    [element, other],
  );
}

/**
 * Returns a conflict of `reads` and the adds of `elements`, with all other elements removed from
 * the reads.
 */
function proof(
  operations: readonly Operation[],
  adds: ReadonlyMap<string, number>,
  reads: readonly Read[],
  elements: readonly string[],
): ZoneResult {
  const added = elements.flatMap((element) => adds.get(element) ?? []);
  return {
    kind: "illegal",
    conflict: [...added, ...reads.map(({ operation }) => operation)],
    reduced: {
      about: elements.join(" and "),
      operations: [
        ...added.map((add) => operations[add]!),
        ...reads.map(({ operation }) => {
          const output = (operations[operation]!.output as readonly Json[]).filter((element) =>
            elements.includes(canonical(element))
          );
          return { ...operations[operation]!, output };
        }),
      ],
    },
  };
}
