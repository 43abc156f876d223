/// <reference lib="dom" />
// Model for the key browser: one page of a prefix scan and a total count. It polls for the names of
// the keys that have changed, and scans the page again if any belongs on it. New keys that belong on
// other pages are only counted. A failed request is repeated.

import { type KeyFields, latin1OfMembers } from "../../client/encoding/key.ts";
import { type KeyChange, type Poll, pollChanges } from "./change_poll.ts";
import { callJson, errorText, waitUntilVisible } from "./client.ts";
import { isRecent, pause, REFRESH_MS } from "./pacing.ts";
import { findTtlLeftMs, type KeyRecord, sameKey, type SeenRecord } from "./values.ts";

const PAGE_KEYS = 50;
/** Pause between two counts, as a multiple of the duration of one. A count visits every key. */
const RECOUNT_DURATIONS = 50;
/** How long a changed row stays highlighted. */
export const FRESH_MS = 1_500;

interface KeysResponse {
  readonly keys: readonly KeyRecord[];
  readonly cursor: string | null;
  readonly watchCursor: string;
  /** Applied index of each partition that can have keys with the prefix. */
  readonly applied: Readonly<Record<string, number>>;
}

interface CountResponse {
  readonly count: number;
  /** Applied index at which each partition was counted. */
  readonly applied: Readonly<Record<string, number>>;
}

export interface ListedKey extends SeenRecord {
  /** Local time of the last change seen by a poll. */
  readonly changedMs?: number;
}

/** The place of a page, as the way that leads to it from the first page. */
type PageTrail = readonly {
  /** The last key of one page, and the cursor of the page after it. */
  readonly last: KeyFields | undefined;
  readonly cursor: string;
}[];

/** Keys created since the page was loaded that belong on other pages. */
interface Beyond {
  readonly count: number;
  readonly last: KeyFields;
  /** Whether changes were skipped, so that there may be more. */
  readonly isMinimum: boolean;
}

export class KeyList {
  keys: readonly ListedKey[] = [];
  prefix = "";
  error = "";
  loading = false;
  /** Whether the order is descending. */
  isLastFirst = false;
  /** Number of keys with the prefix, or undefined until the count arrives. */
  count: number | undefined;
  beyond: Beyond | undefined;
  #counted: CountResponse["applied"] = {};
  /** Whether the count is missing, or lacks changes that were skipped. */
  #isCountDue = true;
  /** Time from which the keys may be counted again. */
  #recountMs = 0;
  /** Time of the last poll of all partitions, unless a later one has failed. */
  #polledMs = -Infinity;
  /** The place of the page that is shown. Repeated clicks during a load thus ask for one page. */
  #trail: PageTrail = [];
  #next: string | null = null;
  #run: AbortController | undefined;
  readonly #onChange: () => void;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  get isLive(): boolean {
    return isRecent(this.#polledMs);
  }

  get page(): number {
    return this.#trail.length + 1;
  }

  get hasNext(): boolean {
    return this.#next !== null;
  }

  /** Loads the first page for a prefix. */
  open(prefix: string, isLastFirst = this.isLastFirst): void {
    this.prefix = prefix;
    this.isLastFirst = isLastFirst;
    this.#clear([]);
    this.#load([]);
  }

  next(): void {
    if (this.#next === null) return;
    this.#load([...this.#trail, { last: this.keys.at(-1), cursor: this.#next }]);
  }

  previous(): void {
    if (this.#trail.length > 0) this.#load(this.#trail.slice(0, -1));
  }

  close(): void {
    this.#run?.abort();
  }

  /** Shows an empty page, because the keys and their count belong to another prefix or page. */
  #clear(trail: PageTrail): void {
    this.keys = [];
    this.#trail = trail;
    this.#next = null;
    this.beyond = this.count = undefined;
  }

  /** Reads a page until that succeeds, and then follows it. */
  async #load(trail: PageTrail): Promise<void> {
    this.#run?.abort();
    const { signal } = this.#run = new AbortController();
    this.loading = true;
    this.error = "";
    this.#polledMs = -Infinity;
    this.#onChange();
    for (; !signal.aborted; await pause(REFRESH_MS)) {
      await waitUntilVisible(signal);
      try {
        const response = await this.#scan(trail, signal);
        this.error = "";
        this.beyond = this.count = undefined;
        this.#isCountDue = true;
        this.#recountMs = 0;
        this.#polledMs = performance.now();
        return void this.#follow(response, signal);
      } catch (error) {
        if (signal.aborted) return;
        this.#clear(trail);
        this.error = errorText(error);
      } finally {
        if (!signal.aborted) this.loading = false;
        this.#onChange();
      }
    }
  }

  async #scan(trail: PageTrail, signal: AbortSignal): Promise<KeysResponse> {
    const cursor = trail.at(-1)?.cursor;
    const query = new URLSearchParams({
      prefix: this.prefix,
      limit: String(PAGE_KEYS),
      keysOnly: "true",
      ...(this.isLastFirst ? { reverse: "true" } : {}),
      ...(cursor === undefined ? {} : { cursor }),
    });
    const response = await callJson<KeysResponse>(`/keys?${query}`, { signal });
    signal.throwIfAborted();
    const seenMs = Date.now();
    this.keys = response.keys.map((record) => ({ ...record, seenMs }));
    this.#trail = trail;
    this.#next = response.cursor;
    return response;
  }

  /** Keeps the page and the count current until `signal` is aborted. */
  async #follow({ watchCursor, applied }: KeysResponse, signal: AbortSignal): Promise<void> {
    for (let position = watchCursor; !signal.aborted; await pause(REFRESH_MS)) {
      await waitUntilVisible(signal);
      await this.#countIfDue(signal);
      let isLive = false;
      try {
        const poll = await pollChanges({ prefix: this.prefix }, position, signal);
        await this.#apply(poll, signal);
        position = poll.cursor;
        isLive = poll.partitionCount >= Object.keys(applied).length;
      } catch {
        // The page stays on display as not live, and the poll is repeated.
      }
      if (signal.aborted) return;
      this.#polledMs = isLive ? performance.now() : -Infinity;
      this.#onChange();
    }
  }

  async #countIfDue(signal: AbortSignal): Promise<void> {
    const startMs = performance.now();
    if (!this.#isCountDue || startMs < this.#recountMs) return;
    const query = new URLSearchParams({ prefix: this.prefix, countOnly: "true" });
    // The count is optional, and the list reports its own errors.
    const response = await callJson<CountResponse>(`/keys?${query}`, { signal }).catch(() => {});
    if (signal.aborted) return;
    this.#recountMs = startMs + RECOUNT_DURATIONS * (performance.now() - startMs);
    if (response === undefined) return;
    this.count = response.count;
    this.#counted = response.applied;
    this.#isCountDue = false;
  }

  /** Applies a poll. If that fails, nothing has been counted, and the poll can be repeated. */
  async #apply({ changes, hasGap }: Poll, signal: AbortSignal): Promise<void> {
    // The renewal of a lease is not a change, so a TTL that has run out is read again.
    const isOutdated = hasGap || changes.some((change) => this.#mayBeOnPage(change)) ||
      this.keys.some((listed) => findTtlLeftMs(listed) === 0);
    if (isOutdated) await this.#rescan(signal);
    signal.throwIfAborted();
    for (const change of changes) {
      const { partition, revision } = change;
      const added = countAdded(change);
      const isCounted = revision <= (this.#counted[partition] ?? 0);
      if (this.count !== undefined && !isCounted) this.count += added;
      if (added > 0 && !this.keys.some((listed) => sameKey(listed, change))) {
        if (this.#mayBeOnPage(change)) continue; // It has been deleted since.
        const { count = 0, isMinimum = false } = this.beyond ?? {};
        this.beyond = { count: count + 1, last: change, isMinimum };
      }
    }
    if (hasGap) {
      this.#isCountDue = true;
      this.beyond &&= { ...this.beyond, isMinimum: true };
    }
  }

  /** Reads the page again, and highlights the keys that have changed. */
  async #rescan(signal: AbortSignal): Promise<void> {
    const before = this.keys;
    await this.#scan(this.#trail, signal);
    this.keys = this.keys.map((listed) => {
      const old = before.find((one) => sameKey(one, listed));
      const changedMs = old?.revision === listed.revision ? old.changedMs : listed.seenMs;
      return { ...listed, changedMs };
    });
  }

  /** Returns false for a key that belongs on a neighbouring page. */
  #mayBeOnPage(name: KeyFields): boolean {
    const order = latin1OfMembers(name);
    const follows = (listed: KeyFields) =>
      this.isLastFirst ? order < latin1OfMembers(listed) : order > latin1OfMembers(listed);
    const [previous, last] = [this.#trail.at(-1)?.last, this.keys.at(-1)];
    if (previous !== undefined && !follows(previous)) return false;
    return this.#next === null || last === undefined || !follows(last);
  }
}

/** Returns a change's effect on the number of keys. */
function countAdded({ event, created }: KeyChange): number {
  return event !== "put" ? -1 : created ? 1 : 0;
}
