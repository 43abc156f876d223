// Range comparisons, which protect an optimistic transaction against phantoms (invariant:
// range-comparison).
//
// A range comparison holds if the transaction also compares the revision of every live key in the
// range. The revision comparisons detect changed and deleted keys, and the range comparison detects
// inserted keys. A range that has too many keys for that is compared with `since`, against the
// watch history.

import { overlapsAny } from "../base/key_ranges.ts";
import { listComparedRanges } from "./commands/operations.ts";
import { isLiveAt } from "./comparisons.ts";
import type { PartitionState } from "./state.ts";
import type { RangeCompare, TxnCompare } from "./types.ts";

/**
 * Work counted for each visited record, in addition to its key's length. The default work limit
 * thus ends a scan after about 65,000 records. Logs replay with this value, so it must not change.
 */
const RECORD_WORK_BYTES = 512;

export function isRangeCompare(compare: TxnCompare): compare is RangeCompare {
  return compare.target === "range";
}

/**
 * Evaluates the conjunction of all range comparisons in `compares`, and visits each record at most
 * once. `countWork` returns false at the work limit, which only a backlog of expired records can
 * reach: the first live key without a revision comparison ends the scan.
 */
export function evaluateRangeCompares(
  state: PartitionState,
  compares: readonly TxnCompare[],
  countWork: (bytes: number) => boolean,
): boolean | "txn-too-large" {
  const { byHistory = [], byKeys = [] } = Object.groupBy(
    compares.filter(isRangeCompare),
    ({ since }) => since === undefined ? "byKeys" : "byHistory",
  );
  if (byHistory.length > 0 && mayHaveBeenWritten(state, byHistory)) return false;
  const named = new Set(compares.flatMap(({ target, key }) => target === "revision" ? key : []));
  for (const { start, end } of listComparedRanges({ compares: byKeys })) {
    for (const record of state.records.range(start, end)) {
      const { key } = record;
      if (!countWork(RECORD_WORK_BYTES + key.length)) return "txn-too-large";
      if (isLiveAt(record, state.timeMs) && !named.has(key)) return false;
    }
  }
  return true;
}

/** Checks all ranges from the lowest of their revisions, so that it scans the history only once. */
function mayHaveBeenWritten({ history }: PartitionState, compares: RangeCompare[]): boolean {
  const ranges = listComparedRanges({ compares });
  return history.mayHaveWritten(
    (key) => overlapsAny([{ start: key, end: `${key}\0` }], ranges),
    Math.min(...compares.map(({ since }) => since!)),
  );
}
