// Evaluates comparisons as a read, for optimistic validation (invariant: readers-lock-no-ranges).
//
// A second check also proves that the comparisons were true ever since the first. Without an event
// in the watch history, a key can only expire, which happens once. A comparison that is true before
// and after is therefore true in between.

import { containsKey, type KeyRange, mergeRanges } from "../base/key_ranges.ts";
import { loadComparedValues, readsTooMuch } from "./cold/value_reads.ts";
import { isLiveAt } from "./comparisons.ts";
import { evaluateTxn } from "./extended_txn.ts";
import { txnLimits } from "./commands/limits.ts";
import type { PartitionState } from "./state.ts";
import type { ComparisonCheck, Key, Verdict } from "./types.ts";

/** Evaluates the comparisons. The caller must first check them for lock conflicts. */
export function checkComparisons(state: PartitionState, query: ComparisonCheck): Verdict {
  const command = { kind: "txn", compares: query.compares, then: [], else: [] } as const;
  if (readsTooMuch(state, command, state.timeMs)) return "txn-too-large";
  loadComparedValues(state, command);
  const { result } = evaluateTxn(state, command, txnLimits(state.documentSizeBytesMax));
  if (result.kind !== "txn") return result.kind === "long-value" ? result.kind : "txn-too-large";
  if (!result.succeeded) return "fails";
  return query.since > 0 && mayHaveChanged(state, query) ? "changed" : "holds";
}

function mayHaveChanged(state: PartitionState, query: ComparisonCheck): boolean {
  const since: number = query.since; // (invariant: revision-offset)
  const absent = new Set<Key>();
  const compared: KeyRange[] = [];
  for (const compare of query.compares) {
    const { target, key } = compare;
    // A lease never returns after its end.
    if (target === "lease") continue;
    if (target === "prefix" || target === "absentSince") return true;
    if (target === "range") {
      compared.push({ start: key, end: compare.end });
      continue;
    }
    const record = state.records.get(key);
    const ignoresUpdates = target === "exists" || target === "createRevision";
    if (record === undefined) absent.add(key);
    // The history does not record when an expired record stopped being live.
    else if (!isLiveAt(record, state.timeMs)) return true;
    else if ((ignoresUpdates ? record.createRevision : record.revision) > since) return true;
  }
  if (absent.size + compared.length === 0) return false;
  const ranges = mergeRanges(compared);
  const has = (key: Key) => absent.has(key) || ranges.some((range) => containsKey(range, key));
  return state.history.mayHaveChanged({ has }, since);
}
