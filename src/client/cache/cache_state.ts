// State of a client-side cache at one watch cursor: the entries, and each partition's applied index
// and age. `prefix_cache.ts` decides whether a read may be served from it.

import type { Key } from "../encoding/key.ts";
import type { Entry, JsonOptions } from "../types.ts";
import { isJsonType } from "../encoding/value.ts";

/** Estimated memory overhead of an entry, in addition to its key and value. */
const ENTRY_SIZE_BYTES = 200;

/** A timestamp on both the monotonic clock and the wall clock. */
export interface Timestamp {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/**
 * Measures elapsed time as the maximum over both clocks, because the monotonic clock stops during
 * system suspend and the wall clock can be set back (invariant: cache-age).
 */
export class AgeClock {
  readonly #monotonicMs: () => number;
  readonly #wallMs: () => number;

  constructor(
    monotonicMs: () => number = () => performance.now(),
    wallMs: () => number = () => Date.now(),
  ) {
    this.#monotonicMs = monotonicMs;
    this.#wallMs = wallMs;
  }

  now(): Timestamp {
    return { monotonicMs: this.#monotonicMs(), wallMs: this.#wallMs() };
  }

  since({ monotonicMs, wallMs }: Timestamp): number {
    return Math.max(this.#monotonicMs() - monotonicMs, this.#wallMs() - wallMs);
  }
}

/** Cached state of one key. */
export interface CachedEntry {
  /**
   * The entry, which has no value if it is a large collection. JSON values are stored as strings,
   * so that callers never share an object.
   */
  readonly entry: Entry;
  /** Start time of the request that returned the entry. Its TTL is counted from this time. */
  readonly since: Timestamp;
  readonly sizeBytes: number;
}

/** Freshness of one partition in the cache. */
export interface PartitionFreshness {
  readonly appliedIndex: number;
  /** Time up to which the cache includes every committed write. */
  readonly since: Timestamp;
}

/**
 * Cache contents at one cursor. They are replaced entirely if the watch history is no longer
 * retained.
 */
export class CacheState {
  readonly held = new Map<string, CachedEntry>();
  readonly known = new Map<number, PartitionFreshness>();
  cursor: string | undefined;
  sizeBytes = 0;
  /** Sorted keys, or undefined if a key was added or removed since the last sort. */
  #keys: readonly string[] | undefined;

  set(latin1: string, entry: Entry, since: Timestamp): void {
    const before = this.held.get(latin1);
    const { value } = entry;
    const length = typeof value === "string" || value instanceof Uint8Array ? value.length : 0;
    const sizeBytes = ENTRY_SIZE_BYTES + latin1.length + length;
    this.held.set(latin1, { entry, since, sizeBytes });
    this.sizeBytes += sizeBytes - (before?.sizeBytes ?? 0);
    if (before === undefined) this.#keys = undefined;
  }

  delete(latin1: string): void {
    const before = this.held.get(latin1);
    if (before === undefined) return;
    this.held.delete(latin1);
    this.sizeBytes -= before.sizeBytes;
    this.#keys = undefined;
  }

  /** All keys in sorted order. Latin-1 strings sort bytewise, as keys do in the cluster. */
  get keys(): readonly string[] {
    return this.#keys ??= [...this.held.keys()].sort();
  }

  /** Returns the sorted keys that have `prefix` and are in the range [`start`, `end`). */
  keysWithin(prefix: string, start: string, end: string | undefined): readonly string[] {
    const { keys } = this;
    const first = lowerBound(keys, start > prefix ? start : prefix);
    // Every character of a key is a byte, so U+0100 sorts after all of them.
    const last = lowerBound(keys, `${prefix}\u0100`);
    return keys.slice(first, end === undefined ? last : Math.min(last, lowerBound(keys, end)));
  }
}

/**
 * Returns a private copy of a cached entry with its remaining TTL. Returns undefined if the entry
 * is overdue: it may have expired, which only the cluster can decide (invariant:
 * cache-rechecks-expiry).
 */
export function entryAt<T>(
  { entry, since }: CachedEntry,
  ages: AgeClock,
  { json }: JsonOptions,
  key?: Key,
): Entry<T> | undefined {
  const { ttlMs } = entry;
  const leftMs = ttlMs === undefined ? undefined : ttlMs - ages.since(since);
  if (leftMs !== undefined && leftMs <= 0) return undefined;
  const value = entry.value instanceof Uint8Array
    ? entry.value.slice()
    : json !== "text" && typeof entry.value === "string" && isJsonType(entry.contentType)
    ? JSON.parse(entry.value)
    : entry.value;
  return {
    ...entry,
    key: key ?? entry.key,
    value: value as T,
    ...(leftMs === undefined ? {} : { ttlMs: leftMs }),
  };
}

/** Returns the index of the first key that is not less than `bound`. */
function lowerBound(keys: readonly string[], bound: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! < bound) low = middle + 1;
    else high = middle;
  }
  return low;
}
