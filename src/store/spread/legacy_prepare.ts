// Keeps two-phase commit atomic below feature level `BindingVotes`. There a commit evaluates the
// comparisons of its part again, so a prepare may only contain comparisons that its locks protect.
// `absentSince` reads the watch history, which other writes shorten. The proposer therefore
// evaluates it beforehand, and proposes a comparison of the key alone in its place.

import type { TxnCompare } from "../types.ts";

export type HistoryCompare = Extract<TxnCompare, { readonly target: "absentSince" }>;

/** Tells whether the comparison depends on the watch history, which no lock protects. */
export function readsHistory(compare: TxnCompare): compare is HistoryCompare {
  return compare.target === "absentSince";
}

/**
 * Replaces the comparisons that read the history; `held` says whether all of them held. If they did
 * not, the replacements are always false, so that the partition records the failure (RULES 61).
 */
export function withoutHistory(compares: readonly TxnCompare[], held: boolean): TxnCompare[] {
  return compares.map((compare) => {
    if (!readsHistory(compare)) return compare;
    const { key } = compare;
    return held
      ? { target: "exists", key, exists: false }
      : { target: "revision", key, operator: "<", revision: 0 };
  });
}
