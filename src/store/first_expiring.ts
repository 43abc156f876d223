// Lists the keys of a range that expire first, so that a commit can prove a count without the other
// keys' names. The watch history shows writes, but a key stops being live without any event.
//
// While the first key is live, all others are too. A two-phase commit checks its partitions at
// different times, so it also needs the keys that fall due between those times, which its locks
// keep alive (invariant: locked-keys-do-not-expire).

import { isLiveAt } from "./comparisons.ts";
import type { ExpiringKey, PageQuery } from "./scan_page.ts";
import type { PartitionState } from "./state.ts";
import type { Key, RecordView } from "./types.ts";

/** Time within which the prepares of one transaction arrive. */
const PREPARES_MS_MAX = 5000;
const LISTED_KEYS_MAX = 256;
/** Bound on the keys and leases that are visited, which may all lie outside the range. */
const VISITED_COUNT_MAX = 2048;

/** Lists the first keys with a TTL, and the first with a lease. `find` returns a live record. */
export function listFirstExpiring(
  { records, leases, timeMs }: PartitionState,
  { start, end }: PageQuery,
  find: (key: Key) => RecordView | undefined,
): ExpiringKey[] {
  const withTtl = records.due(Number.MAX_SAFE_INTEGER).take(VISITED_COUNT_MAX)
    .filter((record) => isLiveAt(record, timeMs)).map(({ key }) => key)
    .filter((key) => key >= start && (end === undefined || key < end));
  const withLease = leases.due(Infinity).take(VISITED_COUNT_MAX)
    .flatMap((lease) => leases.keysOf(lease, start, end));
  const found: ExpiringKey[] = [];
  for (const keys of [withTtl, withLease]) {
    // A lookup must not disturb the iteration of the index.
    for (const record of keys.take(LISTED_KEYS_MAX).toArray().values().map(find)) {
      if (record === undefined) continue;
      const { key, revision, expiresAtMs } = record;
      found.push({ key, revision, expiresAtMs });
      if (expiresAtMs! > timeMs + PREPARES_MS_MAX) break;
    }
  }
  return found;
}
