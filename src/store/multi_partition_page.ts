// Multi-partition scan page: a k-way merge over the partitions of one node, in key order.
//
// Like a single-partition page (`scan_page.ts`), it is bounded and synchronous. A scan therefore
// needs one request per node, and no node sends more records than the scan can use.

import { Heap } from "../base/heap.ts";
import { READ_DOCUMENTS_WORK_BYTES_MAX, SCAN_EXAMINED_MAX } from "../base/limits.ts";
import type { PageQuery } from "./scan_page.ts";
import { recordSizeBytes, type StoredRecord } from "./records/record_page.ts";
import type { Store } from "./store.ts";
import type { Key, RecordView } from "./types.ts";

/** Unread remainder of the range in a set of stores. */
export interface RangeLeft {
  readonly stores: readonly number[];
  /** Last key examined. Absent if these stores were not read at all. */
  readonly after?: Key;
}

export interface MergedPage {
  readonly records: readonly RecordView[];
  /** Index of each record's store. */
  readonly positions: readonly number[];
  /** Number of live records found. It is the only result of a `count` query. */
  readonly count: number;
  readonly left: readonly RangeLeft[];
}

/** Result if the page would start at a key that is locked for reading. */
export interface LockedAt {
  readonly locked: Key;
  readonly store: number;
}

/** Merge cursor of one store. */
interface Head {
  readonly place: number;
  /** Iterator over the records after `record`. */
  readonly following: Iterator<StoredRecord>;
  record: StoredRecord;
  key: Key;
}

/**
 * Reads one page from `stores`. With "stop", the page ends before a key that is locked for reading.
 */
export function readMultiPartitionPage(
  stores: readonly Store[],
  query: PageQuery,
  atLocks: "stop" | "pass",
): MergedPage | LockedAt {
  return query.want === "count"
    ? countEach(stores, query, atLocks)
    : merged(stores, query, atLocks);
}

/** Counts the stores one at a time, because a count needs no merging. */
function countEach(
  stores: readonly Store[],
  query: PageQuery,
  atLocks: "stop" | "pass",
): MergedPage | LockedAt {
  const left: RangeLeft[] = [];
  const untouched: number[] = [];
  let count = 0;
  let examined = 0;
  for (const [position, store] of stores.entries()) {
    if (examined >= SCAN_EXAMINED_MAX || left.length > 0) {
      untouched.push(position);
      continue;
    }
    const page = store.page(query, atLocks);
    if (page.locked !== undefined) return { locked: page.locked, store: position };
    count += page.count;
    examined += page.examinedCount ?? page.count;
    if (page.resume !== undefined) left.push({ stores: [position], after: page.resume });
  }
  if (untouched.length > 0) left.push({ stores: untouched });
  return { records: [], positions: [], count, left };
}

function merged(
  stores: readonly Store[],
  query: PageQuery,
  atLocks: "stop" | "pass",
): MergedPage | LockedAt {
  const { reverse, limit, sizeBytesMax } = query;
  const isBefore = reverse ? (a: Key, b: Key) => a > b : (a: Key, b: Key) => a < b;
  const locked = atLocks === "stop" ? firstLocked(stores, query, isBefore) : undefined;
  const range = locked === undefined
    ? query
    : reverse
    ? { ...query, start: locked.locked + "\0" }
    : { ...query, end: locked.locked };
  const heads = new Heap<Head>((a, b) => isBefore(a.key, b.key));
  for (const [place, store] of stores.entries()) {
    const following = store.recordsIn(range);
    const { value, done } = following.next();
    if (!done) heads.push({ place, following, record: value, key: value.key });
  }
  const records: RecordView[] = [];
  const positions: number[] = [];
  let examined = 0;
  let sizeBytes = 0;
  let workBytes = 0;
  let last: Key | undefined;
  let head = heads.first;
  while (head !== undefined) {
    if (records.length >= limit || sizeBytes >= sizeBytesMax || examined >= SCAN_EXAMINED_MAX) {
      break;
    }
    if (query.want === "records") workBytes += stores[head.place].documentWorkBytes(head.record);
    if (records.length > 0 && workBytes > READ_DOCUMENTS_WORK_BYTES_MAX) break;
    examined++;
    last = head.key;
    const record = stores[head.place].copyForPage(head.record, query.want === "keys");
    if (record !== undefined) {
      records.push(record);
      positions.push(head.place);
      sizeBytes += recordSizeBytes(record);
    }
    const next = head.following.next();
    if (next.done) heads.shift();
    else {
      head.record = next.value;
      head.key = next.value.key;
      heads.siftDownFirst();
    }
    head = heads.first;
  }
  if (locked !== undefined && last === undefined) return locked;
  const isWhole = head === undefined && locked === undefined;
  const left = isWhole ? [] : [{ stores: [...stores.keys()], after: last }];
  return { records, positions, count: records.length, left };
}

function firstLocked(
  stores: readonly Store[],
  query: PageQuery,
  isBefore: (a: Key, b: Key) => boolean,
): LockedAt | undefined {
  let first: LockedAt | undefined;
  for (const [store, source] of stores.entries()) {
    const locked = source.firstLockedIn(query);
    if (locked === undefined || first !== undefined && !isBefore(locked, first.locked)) continue;
    first = { locked, store };
  }
  return first;
}
