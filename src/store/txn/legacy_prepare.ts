// Keeps two-phase commit atomic below feature level `BindingVotes`.
//
// At those levels a commit evaluates its comparisons again, so a prepare may contain only
// comparisons that its locks protect. `absentSince` reads the watch history, which other writes
// truncate. The proposer therefore evaluates it in advance, and replaces it with a comparison of
// the key alone.

import type { TxnCompare } from "../types.ts";

export type HistoryCompare = Extract<TxnCompare, { readonly target: "absentSince" }>;

/** Returns whether the comparison depends on the watch history, which no lock protects. */
export function readsHistory(compare: TxnCompare): compare is HistoryCompare {
  return compare.target === "absentSince";
}

/**
 * Replaces the comparisons that read the history. `hasHeld` is whether all of them held. If not,
 * the replacements are always false, so that the partition caches the failure
 * (invariant: idempotent-prepare).
 */
export function withoutHistory(compares: readonly TxnCompare[], hasHeld: boolean): TxnCompare[] {
  return compares.map((compare) => {
    if (!readsHistory(compare)) return compare;
    const { key } = compare;
    return hasHeld
      ? { target: "exists", key, exists: false }
      : { target: "revision", key, operator: "<", revision: 0 };
  });
}
