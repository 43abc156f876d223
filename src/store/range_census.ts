// Counts and samples the records of a key range by their ranks in the ordered index, without
// reading the records.

import { CENSUS_READ_RECORDS_MAX } from "../base/limits.ts";
import type { OutlivesExpiry } from "./comparisons.ts";
import type { Records } from "./records/records.ts";
import type { Key, PartitionTimeMs } from "./types.ts";

/** Number of evenly spaced records from which the share of those with an expiry is estimated. */
const EXPIRY_SAMPLE_SIZE = 256;

export interface RangeCount {
  readonly count: number;
  /** Number of the records that have an expiry. It is an estimate unless none or all have one. */
  readonly expiringCount: number;
  /** Number of expired records that had to be examined. */
  readonly examinedCount: number;
}

/**
 * Counts the records of [start, end) that are live at `timeMs`. Returns undefined if the caller
 * should read the range: it is small, many records await their removal, or some are cold.
 */
export function countByRank(
  records: Records,
  timeMs: PartitionTimeMs,
  start: Key,
  end: Key | undefined,
  outlivesExpiry?: OutlivesExpiry,
): RangeCount | undefined {
  if (records.size <= CENSUS_READ_RECORDS_MAX || (records.cold?.size ?? 0) > 0) return undefined;
  const [from, to] = records.findHotRanks(start, end);
  if (to - from <= CENSUS_READ_RECORDS_MAX) return undefined;
  let expired = 0;
  let examined = 0;
  for (const { key } of records.due(timeMs)) {
    if (++examined > CENSUS_READ_RECORDS_MAX) return undefined;
    if (key >= start && (end === undefined || key < end) && !outlivesExpiry?.(key)) expired++;
  }
  const expiringCount = Math.max(0, estimateExpiring(records, from, to) - expired);
  return { count: to - from - expired, expiringCount, examinedCount: examined };
}

function estimateExpiring(records: Records, from: number, to: number): number {
  const { expiringCount, size } = records;
  // The records outside the range can account for only so many of the expiries.
  const least = Math.max(0, expiringCount - (size - (to - from)));
  const most = Math.min(expiringCount, to - from);
  if (least === most) return most;
  let found = 0;
  for (let i = 0; i < EXPIRY_SAMPLE_SIZE; i++) {
    const rank = from + Math.floor((to - from) * (i + 0.5) / EXPIRY_SAMPLE_SIZE);
    if (records.findHotAt(rank).expiresAtMs !== undefined) found++;
  }
  return Math.max(least, Math.min(most, Math.round((to - from) * found / EXPIRY_SAMPLE_SIZE)));
}

/**
 * Returns the key at `fraction` of the records of [start, end), so that an evenly drawn fraction
 * draws a key evenly, and the number of these records. Both include expired records, and are
 * approximate for cold ones.
 */
export function sampleByRank(
  records: Records,
  start: Key,
  end: Key | undefined,
  fraction: number,
): { readonly key: Key | undefined; readonly count: number } {
  const [from, to] = records.findHotRanks(start, end);
  const cold = records.cold?.openSample(start, end);
  const count = to - from + (cold?.count ?? 0);
  const rank = Math.floor(fraction * count);
  if (rank < to - from) return { key: records.findHotAt(from + rank).key, count };
  return { key: cold?.findKey(rank - (to - from)), count };
}
