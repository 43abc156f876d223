// The expiry of a record as pages, leaves and snapshots hold it (invariant: absolute-deadlines).
//
// A relative TTL is stored as its partition time. An absolute deadline is marked, and stored in
// queue time, which also follows the jumps of the clock that partition time must not follow. One
// change of the queue offset therefore moves all absolute deadlines, and no relative TTL.
//
// Marked expiries are greater than all others, so an index by expiry has two sorted runs.

import type { PartitionTimeMs } from "./types.ts";

export type StoredExpiry = number;

/** The lowest marked expiry. From here on, a float holds only even integers. */
export const MARKED_EXPIRY_MIN: StoredExpiry = 2 ** 53;
const MARKED_EXPIRY_END: StoredExpiry = 2 ** 54;

/** Returns whether the expiry is that of an absolute deadline. */
export function isMarked(expiry: StoredExpiry): boolean {
  return expiry >= MARKED_EXPIRY_MIN && expiry < MARKED_EXPIRY_END;
}

/** Returns the expiry of an absolute deadline. One that is 140,000 years away stays unmarked. */
export function markExpiry(timeMs: PartitionTimeMs, queueAheadMs: number): StoredExpiry {
  const marked = MARKED_EXPIRY_MIN + 2 * (timeMs + queueAheadMs);
  return isMarked(marked) ? marked : timeMs;
}

/** Returns the partition time of an expiry. The numbers for none, 0 and Infinity, stay as they are. */
export function resolveExpiry(expiry: StoredExpiry, queueAheadMs: number): PartitionTimeMs {
  return isMarked(expiry) ? Math.max(1, (expiry - MARKED_EXPIRY_MIN) / 2 - queueAheadMs) : expiry;
}
