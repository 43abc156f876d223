// Reads one page of a range scan over a partition's records.
//
// A page is bounded and synchronous, so no entry is applied during the read and the records need no
// clone. The next page resumes at a key, which stays valid across writes.

import { SCAN_EXAMINED_MAX } from "../base/limits.ts";
import type { OutlivesExpiry } from "./comparisons.ts";
import { countByRank, sampleByRank } from "./range_census.ts";
import type { Records, StoredRecord } from "./records/records.ts";
import type { Key, PartitionTimeMs, RecordView } from "./types.ts";

/** Query for the live records of [start, end), in ascending or descending byte order. */
export interface PageQuery {
  readonly start: Key;
  /** Exclusive end of the range, or undefined for no bound. */
  readonly end: Key | undefined;
  readonly reverse: boolean;
  /** Data to return: full records, records with empty values (`keys`), or only their `count`. */
  readonly want: "records" | "keys" | "count";
  /** Maximum number of live records. A limit of 0 reads only the applied index. */
  readonly limit: number;
  /** Size of keys and values at which the page ends, after the record that reaches it. */
  readonly sizeBytesMax: number;
  /** Name of a pinned view on the partition's leader. If absent, the current state is read. */
  readonly snapshotId?: string;
  /**
   * A fraction below 1 that asks for a sample instead of a page. The response has the key at that
   * fraction of the range as `resume`, and the range's approximate `count`. Requires
   * `Level.Unattended`.
   */
  readonly sampleAt?: number;
  /** Whether a `count` query also requests the keys that expire first (`first_expiring.ts`). */
  readonly listsExpiring?: boolean;
}

/** Query that reads no records, and only obtains the applied index of a linearizable read. */
export const INDEX_ONLY_QUERY: PageQuery = {
  start: "",
  end: undefined,
  reverse: false,
  want: "count",
  limit: 0,
  sizeBytesMax: 0,
};

export type ExpiringKey = Pick<RecordView, "key" | "revision" | "expiresAtMs">;

export interface Page {
  readonly records: readonly RecordView[];
  /** Number of live records found. It is the only result of a `count` query. */
  readonly count: number;
  /**
   * Number of the counted records that have an expiry. Only a `count` query that found one sets it.
   * For a large range it may be an estimate.
   */
  readonly expiringCount?: number;
  /** The keys that `listsExpiring` has asked for. */
  readonly firstExpiring?: readonly ExpiringKey[];
  /** Number of records that a `count` query has examined, if that is not `count`. It is not sent. */
  readonly examinedCount?: number;
  /**
   * Last key examined, if the page ended before the end of the range. The scan resumes after it.
   */
  readonly resume: Key | undefined;
  /** Locked key at which the page would have started. The caller retries once it is unlocked. */
  readonly locked?: Key;
}

/**
 * Reads a page of the records that are live at `timeMs`. It examines at most `SCAN_EXAMINED_MAX`
 * records, and stops before the key `locked`.
 */
export function readPage(
  records: Records,
  timeMs: PartitionTimeMs,
  query: PageQuery,
  locked?: Key,
  outlivesExpiry?: OutlivesExpiry,
): Page {
  const { reverse, want, limit, sizeBytesMax } = query;
  const start = locked !== undefined && reverse ? locked + "\0" : query.start;
  const end = locked !== undefined && !reverse ? locked : query.end;
  const found: RecordView[] = [];
  if (limit === 0 || (query.end !== undefined && query.end <= query.start)) {
    return { records: found, count: 0, resume: undefined };
  }
  if (query.sampleAt !== undefined) {
    const { key, count } = sampleByRank(records, query.start, query.end, query.sampleAt);
    return { records: found, count, resume: key };
  }
  if (want === "count" && locked === undefined && limit >= records.size) {
    const ranked = countByRank(records, timeMs, start, end, outlivesExpiry);
    if (ranked !== undefined) {
      const { count, expiringCount, examinedCount } = ranked;
      const expiring = expiringCount === 0 ? {} : { expiringCount };
      return { records: found, count, resume: undefined, examinedCount, ...expiring };
    }
  }
  let count = 0;
  let expiringCount = 0;
  let examined = 0;
  let sizeBytes = 0;
  let last: StoredRecord | undefined;
  const toPage = (resume: Key | undefined): Page => ({
    records: found,
    count,
    resume,
    ...(expiringCount === 0 ? {} : { expiringCount }),
    ...(want === "count" && examined !== count ? { examinedCount: examined } : {}),
  });
  for (const record of records.range(start, end, reverse)) {
    // Reach: REDIS_SCAN_PAGE_SIZE_BYTES, SCAN_PAGES_SIZE_BYTES_MAX
    // Reach: SCAN_PAGE_SIZE_BYTES_MAX, SCAN_PAGE_SIZE_BYTES_MIN
    if (count >= limit || sizeBytes >= sizeBytesMax || examined >= SCAN_EXAMINED_MAX) {
      return toPage(last?.key);
    }
    examined++;
    last = record;
    const { expiresAtMs } = record;
    if (expiresAtMs !== undefined && expiresAtMs <= timeMs && !outlivesExpiry?.(record.key)) {
      continue;
    }
    count++;
    if (want === "count") {
      if (expiresAtMs !== undefined) expiringCount++;
      continue;
    }
    found.push(want === "keys" ? record.view("") : record.copy());
    sizeBytes += want === "keys" ? record.keyLength : records.sizeOf(record);
  }
  if (locked === undefined) return toPage(undefined);
  return { ...toPage(last?.key), ...(last === undefined ? { locked } : {}) };
}

/** Returns the query for the page that follows the key `resume`. */
export function pageAfter(query: PageQuery, resume: Key): PageQuery {
  // Appending a zero byte gives the immediate successor of a key.
  return query.reverse ? { ...query, end: resume } : { ...query, start: resume + "\0" };
}
