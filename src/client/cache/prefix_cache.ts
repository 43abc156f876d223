// Client-side cache of a key prefix, with bounded staleness.
//
// A scan loads the cache, and periodic polls of the watch history refresh it. Each poll returns
// every change that was committed before it was sent, which bounds the cache's age (invariant:
// cache-age). A read goes to the cluster if the cache is too old, or is behind an index that this
// client has already seen (invariant: cache-reads-own-writes). On a narrow link, a backlog of
// changes takes several polls, and only the last of them resets a partition's age.
//
// During an outage, `offline_reads.ts` asks again with weaker rules: only the client's knowledge of
// the prefix counts, and overdue keys are hidden.

import { CACHE_SIZE_BYTES_MAX_DEFAULT } from "../limits.ts";
import type { KeyRange } from "../../base/key_ranges.ts";
import { isSingleKey, toKeyRange, toSelectedRange } from "../calls/key_access.ts";
import type { PrefixIndexes } from "../calls/seen_indexes.ts";
import { isFromElsewhere } from "../calls/retry_policy.ts";
import { isRequestScoped } from "../calls/request_scope.ts";
import type { DeadlineTimer } from "../calls/deadline_timer.ts";
import type { CallExecutor } from "../calls/call_executor.ts";
import { permanentError, PontoonError, transientError } from "../error.ts";
import { type Poll, poll } from "../changes.ts";
import {
  type Key,
  keyOfLatin1,
  latin1OfBound,
  latin1OfKey,
  latin1OfMembers,
} from "../encoding/key.ts";
import { PagedList, partitionOfPrefix } from "../list.ts";
import { decodeRawEntry, type RecordDocument } from "../encoding/records.ts";
import type { ServerEvent } from "../watches/sse.ts";
import type {
  CacheOptions,
  Entry,
  EntryMaybe,
  Hooks,
  KvCache,
  ListOptions,
  ListSelector,
  ReadOptions,
} from "../types.ts";
import { type AgeClock, CacheState, entryAt, type Timestamp } from "./cache_state.ts";

const INTERVAL_MS_DEFAULT = 1000;
/** Maximum backoff after failed polls. */
const BACKOFF_MS_MAX = 30_000;
/** Number of consecutive failed refreshes at which the cache warns, once per outage. */
const FAILURES_BEFORE_WARNING = 3;
/** Timeout of one poll. */
const POLL_TIMEOUT_MS = 10_000;
/** Pause before a first poll that could read no partition is repeated. */
const LOAD_RETRY_MS = 250;
/** Maximum time for which a read waits for the refresh that it has started. */
const REFRESH_WAIT_MS_MAX = 1000;
/** The time of a stale poll, whose source may be of any age. */
const UNKNOWN_TIME: Timestamp = { monotonicMs: -Infinity, wallMs: -Infinity };

export interface CacheDeps {
  readonly ages: AgeClock;
  readonly deadlines: DeadlineTimer;
  readonly caller: CallExecutor;
  readonly hooks: Hooks;
}

/** A list page that is served from the cache. */
export interface CachedPage<T> {
  readonly entries: Entry<T>[];
  /** Last key of the page, if more keys follow. */
  readonly last: string | undefined;
  /** Cursor from which a watch can continue. */
  readonly cursor: string | undefined;
}

/** Whether the cluster could serve a read that the cache passes on. */
export type Connectivity = "online" | "offline";

function isHistoryGone(error: unknown): boolean {
  return error instanceof PontoonError && error.code === "history-gone";
}

/** Returns whether the cluster has rejected a request for good. A gateway's rejection may pass. */
function isPermanent(error: unknown): error is PontoonError {
  return error instanceof PontoonError && !error.retryable && !isFromElsewhere(error);
}

export class PrefixCache implements KvCache {
  readonly #deps: CacheDeps;
  readonly #prefix: string;
  readonly #intervalMs: number;
  readonly #sizeBytesMax: number;
  readonly #keepsReads: boolean;
  readonly #consistency: CacheOptions["consistency"];
  /**
   * Aborts the polling loop. Undefined where a loop would end with its request (see
   * `request_scope.ts`): reads then start the refreshes.
   */
  readonly #stop = isRequestScoped() ? undefined : new AbortController();
  #isOver = false;
  /** Number of consecutive failed refreshes. */
  #failures = 0;
  /** Times at which the last refresh began and ended, if reads start the refreshes. */
  #refreshStartedMs = 0;
  #refreshEndedMs = 0;
  readonly #onEnd: () => void;
  /** The indexes that the cache needs during an outage. */
  readonly #required: PrefixIndexes;
  #contents = new CacheState();
  #polling: Promise<void> = Promise.resolve();
  #error: PontoonError | undefined;

  private constructor(deps: CacheDeps, prefix: Key, options: CacheOptions, onEnd: () => void) {
    const { intervalMs = INTERVAL_MS_DEFAULT, maxBytes = CACHE_SIZE_BYTES_MAX_DEFAULT } = options;
    if (!(intervalMs >= 10)) {
      throw new RangeError(`intervalMs must be at least 10: got ${intervalMs}`);
    }
    if (!(maxBytes > 0)) throw new RangeError(`maxBytes must be greater than 0: got ${maxBytes}`);
    this.#deps = deps;
    this.#prefix = latin1OfBound(prefix);
    this.#intervalMs = intervalMs;
    this.#sizeBytesMax = maxBytes;
    this.#keepsReads = options.keep === "read";
    this.#consistency = options.consistency;
    this.#onEnd = onEnd;
    this.#required = deps.caller.seen.track(this.#prefix, (range) => this.#listHeld(range));
  }

  /**
   * Creates a cache and resolves when it is loaded. Rejects if the scan or the first poll fails.
   */
  static async make(
    deps: CacheDeps,
    prefix: Key,
    options: CacheOptions,
    onEnd: () => void,
  ): Promise<PrefixCache> {
    const copy = new PrefixCache(deps, prefix, options, onEnd);
    try {
      copy.#replaceContents(await copy.#load(options.signal));
    } catch (error) {
      deps.caller.seen.untrack(copy.#required);
      throw error;
    }
    if (copy.#stop !== undefined) copy.#polling = copy.#poll(copy.#stop.signal);
    else copy.#refreshStartedMs = copy.#refreshEndedMs = performance.now();
    return copy;
  }

  get ageMs(): number {
    return Math.max(
      0,
      ...[...this.#contents.known.values()].map(({ since }) => this.#deps.ages.since(since)),
    );
  }

  get size(): number {
    return this.#contents.held.size;
  }

  get error(): PontoonError | undefined {
    return this.#error;
  }

  async close(): Promise<void> {
    this.#end(undefined);
    await this.#polling;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  // Serving reads

  /** Returns whether the cache has the key, or knows that it is absent. */
  covers(key: Key): boolean {
    const latin1 = latin1OfKey(key);
    return this.#keepsReads ? this.#contents.held.has(latin1) : latin1.startsWith(this.#prefix);
  }

  /** Returns whether the cache has every key that the selector may match. */
  lists({ prefix = "" }: ListSelector): boolean {
    return !this.#isOver && !this.#keepsReads && latin1OfBound(prefix).startsWith(this.#prefix);
  }

  /** Returns the cached entry, or undefined if the read must go to the cluster. */
  get<T>(
    key: Key,
    options: ReadOptions,
    connectivity: Connectivity = "online",
  ): EntryMaybe<T> | undefined {
    const latin1 = latin1OfKey(key);
    if (this.#isOver || !latin1.startsWith(this.#prefix)) return undefined;
    const partition = this.#deps.caller.routing.partitionOf(latin1);
    if (!this.#isFresh(partition, () => toKeyRange(latin1), options, connectivity)) {
      return undefined;
    }
    const cached = this.#contents.held.get(latin1);
    if (cached === undefined) {
      return this.#keepsReads ? undefined : { key, value: null, revision: 0 };
    }
    if (cached.entry.long) return undefined;
    const entry = entryAt<T>(cached, this.#deps.ages, options, key);
    return entry ?? (connectivity === "offline" ? { key, value: null, revision: 0 } : undefined);
  }

  /**
   * Returns the cached entries of a range in order, or undefined if the list must go to the
   * cluster.
   */
  list<T>(
    selector: ListSelector,
    options: ListOptions,
    connectivity: Connectivity = "online",
  ): CachedPage<T> | undefined {
    if (!this.lists(selector)) return undefined;
    const { prefix = "", start = "", end } = selector;
    const within = latin1OfBound(prefix);
    const isOnline = connectivity === "online";
    // A list cannot wait for a refresh, so it goes to the cluster if one is due.
    const isDue = this.#stop === undefined &&
      performance.now() - this.#refreshEndedMs > this.#waitMs;
    if (isOnline && isDue) {
      this.refreshIfDue();
      return undefined;
    }
    const only = partitionOfPrefix(this.#deps.caller.routing, within);
    // Use the routing table, as `known` lacks partitions that have had no leader since the cache
    // was loaded.
    const partitions = only === undefined ? this.#deps.caller.routing.partitions : [only];
    const range = () => toSelectedRange(selector);
    if (!partitions.every((id) => this.#isFresh(id, range, options, connectivity))) {
      return undefined;
    }
    const until = end === undefined ? undefined : latin1OfBound(end);
    const keys = this.#contents.keysWithin(within, latin1OfBound(start), until);
    const { limit = Infinity, reverse = false, keysOnly = false } = options;
    const entries: Entry<T>[] = [];
    let last: string | undefined;
    let visited = 0;
    while (visited < keys.length && entries.length + 1 <= limit) {
      last = keys[reverse ? keys.length - ++visited : visited++];
      const entry = entryAt<T>(this.#contents.held.get(last)!, this.#deps.ages, options);
      if (isOnline && (entry === undefined || entry.long)) return undefined;
      if (entry !== undefined) entries.push(keysOnly ? { ...entry, value: undefined as T } : entry);
    }
    return {
      entries,
      last: visited < keys.length ? last : undefined,
      cursor: this.#contents.cursor,
    };
  }

  /**
   * Stores the result of a read from the cluster, if this is a read-through cache (`keep: "read"`).
   */
  note(key: Key, entryOf: () => Entry, appliedIndex: number, since: Timestamp): void {
    const latin1 = latin1OfKey(key);
    if (!this.#keepsReads || this.#isOver || !latin1.startsWith(this.#prefix)) return;
    const partition = this.#deps.caller.routing.partitionOf(latin1);
    const known = this.#contents.known.get(partition);
    // An older response may predate a change that a poll has already delivered (invariant:
    // cache-fill-order).
    if (known === undefined || appliedIndex < known.appliedIndex) return;
    this.#contents.set(latin1, entryOf(), since);
    this.#required.noteStored(partition, appliedIndex);
    for (const oldest of this.#contents.held.keys()) {
      if (this.#contents.sizeBytes <= this.#sizeBytesMax) break;
      this.#contents.delete(oldest);
    }
  }

  #isFresh(
    partition: number,
    range: () => KeyRange,
    { maxStalenessMs }: ReadOptions,
    connectivity: Connectivity,
  ): boolean {
    const known = this.#contents.known.get(partition);
    if (known === undefined) return false;
    // The cache must include everything that this client has written or read.
    const seen = this.#deps.caller.appliedAt(partition);
    const required = connectivity === "online"
      ? seen
      : Math.min(seen, this.#required.findOffline(partition, range()));
    if (known.appliedIndex < required) return false;
    return maxStalenessMs === undefined || this.#deps.ages.since(known.since) <= maxStalenessMs;
  }

  /** Returns the cached keys of a range, unless a read-through cache would have to sort for it. */
  #listHeld(range: KeyRange): readonly string[] | undefined {
    const { start, end } = range;
    if (isSingleKey(range)) return this.#contents.held.has(start) ? [start] : [];
    return this.#keepsReads ? undefined : this.#contents.keysWithin(this.#prefix, start, end);
  }

  // Loading and refreshing

  #replaceContents(contents: CacheState): void {
    this.#contents = contents;
    for (const partition of contents.known.keys()) this.#required.noteStored(partition, 0);
  }

  async #load(signal?: AbortSignal): Promise<CacheState> {
    const contents = new CacheState();
    if (!this.#keepsReads) {
      const since = this.#deps.ages.now();
      const list = new PagedList(
        this.#deps.caller,
        { prefix: keyOfLatin1(this.#prefix) },
        { consistency: "stale", json: "text", signal },
        { isBackground: true },
      );
      for await (const entry of list) {
        contents.set(latin1OfKey(entry.key), entry, since);
        this.#checkSize(contents);
      }
      contents.cursor = list.watchCursor;
    }
    // The scan is not a snapshot. The first poll replays the changes that were made during it.
    const started = this.#deps.ages.now();
    while (!await this.#update(contents, signal)) {
      if (this.#deps.ages.since(started) >= POLL_TIMEOUT_MS) {
        throw transientError(
          "no-leader",
          "Cannot load the cache: no partition of its prefix has a leader",
        );
      }
      await this.#deps.deadlines.sleep(LOAD_RETRY_MS);
    }
    return contents;
  }

  #checkSize({ sizeBytes }: CacheState): void {
    if (sizeBytes <= this.#sizeBytesMax || this.#keepsReads) return;
    // Reach: CACHE_SIZE_BYTES_MAX_DEFAULT
    throw permanentError(
      "copy-too-large",
      `The cache exceeds maxBytes (${this.#sizeBytesMax}): use a narrower prefix or raise the limit`,
    );
  }

  /**
   * Polls until each partition that can be read has been up to date once. Returns false if no
   * partition could be read.
   */
  async #update(contents: CacheState, signal?: AbortSignal): Promise<boolean> {
    let behind: string[] | undefined;
    let hasRead = false;
    do {
      const page = await this.#applyPoll(contents, signal);
      if (page === undefined) return true;
      hasRead ||= Object.keys(page.applied).length > 0;
      behind = (behind ?? Object.keys(page.partial)).filter((id) => id in page.partial);
    } while (behind.length > 0 && !this.#isOver);
    return hasRead;
  }

  /** Applies one poll to `contents`. Returns undefined if another refresh has overtaken it. */
  async #applyPoll(contents: CacheState, signal?: AbortSignal): Promise<Poll | undefined> {
    const since = this.#deps.ages.now();
    const selector = { prefix: keyOfLatin1(this.#prefix) };
    const options = {
      consistency: this.#consistency,
      keysOnly: this.#keepsReads,
      isPaged: true,
      isBackground: true,
      timeoutMs: POLL_TIMEOUT_MS,
      signal,
    };
    const after = contents.cursor;
    const page = await poll(this.#deps.caller, selector, after, options);
    const { events, cursor, applied, partial } = page;
    // Refreshes that reads have started can overlap. The slower one must not undo the other.
    if (contents.cursor !== after) return undefined;
    for (const event of events) this.#apply(contents, event, since);
    this.#checkSize(contents);
    contents.cursor = cursor;
    const completeAt = this.#consistency === "stale" ? UNKNOWN_TIME : since;
    for (const [partition, appliedIndex] of Object.entries(applied)) {
      contents.known.set(Number(partition), { appliedIndex, since: completeAt });
    }
    // The index must cover every delivered change (invariant: cache-fill-order).
    for (const [partition, appliedIndex] of Object.entries(partial)) {
      const known = contents.known.get(Number(partition));
      if (known !== undefined) contents.known.set(Number(partition), { ...known, appliedIndex });
    }
    return page;
  }

  #apply(contents: CacheState, { event, data }: ServerEvent, since: Timestamp): void {
    if (event !== "put" && event !== "delete" && event !== "expire") return;
    const document = JSON.parse(data) as RecordDocument;
    const latin1 = latin1OfMembers(document);
    if (event !== "put" || this.#keepsReads) return contents.delete(latin1);
    contents.set(latin1, decodeRawEntry(data), since);
    this.#required.noteStored(this.#deps.caller.routing.partitionOf(latin1), document.revision);
  }

  /** Interval between refreshes, including the backoff after failures. */
  get #waitMs(): number {
    const backoffMs = this.#intervalMs * 2 ** Math.min(this.#failures, 10);
    return Math.max(this.#intervalMs, Math.min(BACKOFF_MS_MAX, backoffMs));
  }

  async #poll(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#deps.deadlines.sleep(this.#waitMs, signal);
      if (!signal.aborted) await this.#refresh(signal);
    }
  }

  /**
   * Starts a refresh if the cache has no polling loop and the interval has passed. The read should
   * wait for the returned promise, so that its request outlives the refresh.
   */
  refreshIfDue(): Promise<void> | undefined {
    if (this.#stop !== undefined || this.#isOver) return undefined;
    const nowMs = performance.now();
    if (nowMs - this.#refreshStartedMs <= this.#waitMs) return undefined;
    this.#refreshStartedMs = nowMs;
    const refresh = this.#refresh().then(() => void (this.#refreshEndedMs = performance.now()));
    return Promise.race([refresh, this.#deps.deadlines.sleep(REFRESH_WAIT_MS_MAX)]);
  }

  async #refresh(signal?: AbortSignal): Promise<void> {
    try {
      await this.#update(this.#contents, signal);
      this.#recordSuccess();
    } catch (error) {
      if (this.#isOver) return;
      this.#failures++;
      const isGone = isHistoryGone(error);
      this.#deps.hooks.log?.(
        "info",
        isGone ? "watch history expired; reloading cache" : "failed to refresh cache",
        { error: String(error) },
      );
      if (isGone) {
        if (await this.#reload(signal)) this.#recordSuccess();
      } else if (isPermanent(error)) this.#end(error);
      if (this.#failures === FAILURES_BEFORE_WARNING && !this.#isOver) this.#warnOfFailures(error);
    }
  }

  #warnOfFailures(error: unknown): void {
    const { hooks } = this.#deps;
    const message = "cache keeps failing to refresh; it serves old data";
    const prefix = keyOfLatin1(this.#prefix);
    const details = { prefix, ageMs: Math.round(this.ageMs), error: String(error) };
    if (hooks.log === undefined) console.warn(`Pontoon: ${message}`, details);
    else hooks.log("warn", message, details);
  }

  #recordSuccess(): void {
    if (this.#failures >= FAILURES_BEFORE_WARNING) {
      this.#deps.hooks.log?.("info", "cache refreshes again", {
        prefix: keyOfLatin1(this.#prefix),
      });
    }
    this.#failures = 0;
  }

  /**
   * Reloads the cache, and returns whether that succeeded. Until then the old contents serve the
   * reads whose staleness bound allows it.
   */
  async #reload(signal?: AbortSignal): Promise<boolean> {
    try {
      this.#replaceContents(await this.#load(signal));
      return true;
    } catch (error) {
      // A burst of writes can outrun the scan too. The next refresh then tries again.
      if (isPermanent(error) && !isHistoryGone(error)) this.#end(error);
      return false;
    }
  }

  #end(error: PontoonError | undefined): void {
    if (this.#isOver) return;
    this.#error = error;
    if (error !== undefined) {
      this.#deps.hooks.log?.("warn", "cache closed after an error; reads now go to the cluster", {
        error: String(error),
      });
    }
    this.#isOver = true;
    this.#stop?.abort();
    this.#deps.caller.seen.untrack(this.#required);
    this.#contents = new CacheState();
    this.#onEnd();
  }
}
