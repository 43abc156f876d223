/// <reference lib="dom" />
// Model for the key browser: one page of a prefix scan and a total count. It polls for the names of
// the keys that have changed, and scans the page again if any belongs on it. New keys that belong on
// other pages are only counted. A streamed watch would send every value, at the writers' pace.

import { type KeyFields, latin1OfMembers } from "../../client/encoding/key.ts";
import { EventParser } from "../../client/watches/sse.ts";
import { ApiError, call, callJson, errorText, waitUntilVisible } from "./client.ts";
import { pause, REFRESH_MS } from "./pacing.ts";
import { type KeyRecord, sameKey } from "./values.ts";

const PAGE_KEYS = 50;
/** Size of a poll's response, about 2,000 changes. The list skips any further ones. */
const POLL_BYTES_MAX = 200_000;
/** Pause between two counts, as a multiple of the duration of one. A count visits every key. */
const RECOUNT_DURATIONS = 50;
/** How long a changed row stays highlighted. */
export const FRESH_MS = 1_500;

interface KeysResponse {
  readonly keys: readonly KeyRecord[];
  readonly cursor: string | null;
  readonly watchCursor: string;
}

interface CountResponse {
  readonly count: number;
  /** Applied index at which each partition was counted. */
  readonly applied: Readonly<Record<string, number>>;
}

/** A record and the local time at which it was received. Its TTL counts down from that time. */
export interface ListedKey extends KeyRecord {
  readonly seenMs: number;
  /** Local time of the last change seen by a poll. */
  readonly changedMs?: number;
}

interface KeyChange extends KeyFields {
  readonly partition: number;
  readonly revision: number;
  /** The effect on the number of keys. */
  readonly added: -1 | 0 | 1;
}

interface Poll {
  readonly changes: readonly KeyChange[];
  readonly cursor: string;
  /** Whether changes before the cursor were left out. */
  readonly hasGap: boolean;
}

/** Returns the changes after a cursor. If they are too many or too old, it skips to the present. */
async function pollChanges(prefix: string, after: string, signal: AbortSignal): Promise<Poll> {
  const fetchEvents = async (start: { after?: string }) => {
    const query = new URLSearchParams({ prefix, until: "now", keysOnly: "true", ...start });
    const headers = { accept: `text/event-stream; max-bytes=${POLL_BYTES_MAX}` };
    const response = await call(`/watch?${query}`, { headers, signal });
    const events = new EventParser().push(await response.text());
    const end = events.pop();
    if (end?.event !== "end") throw new ApiError(0, JSON.parse(end?.data ?? "{}"));
    return { events, cursor: end.id!, isPartial: "partial" in JSON.parse(end.data) };
  };
  const found = await fetchEvents({ after }).catch((error) => {
    if (error instanceof ApiError && error.code === "history-gone") return undefined;
    throw error;
  });
  const changes = (found?.events ?? []).map(({ event, data }): KeyChange => {
    const { created, ...change } = JSON.parse(data);
    return { ...change, added: event !== "put" ? -1 : created ? 1 : 0 };
  });
  const hasGap = found?.isPartial ?? true;
  return { changes, hasGap, cursor: hasGap ? (await fetchEvents({})).cursor : found!.cursor };
}

/** Keys created since the page was loaded that belong on other pages. */
interface Beyond {
  readonly count: number;
  readonly last: KeyFields;
  /** Whether changes were skipped, so that there may be more. */
  readonly isMinimum: boolean;
}

/** Callback for a poll that has found changes. Its argument tests a key. */
type ChangeListener = (mayHaveChanged: (name: KeyFields) => boolean) => void;

export class KeyList {
  keys: readonly ListedKey[] = [];
  prefix = "";
  error = "";
  loading = false;
  /** Whether the last poll succeeded. */
  watching = false;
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
  /** The preceding pages, with their last keys. The first page's cursor is undefined. */
  #before: { readonly cursor: string | undefined; readonly last: KeyFields | undefined }[] = [];
  #cursor: string | undefined;
  #next: string | null = null;
  #run: AbortController | undefined;
  readonly #onChange: () => void;
  readonly #onEvent: ChangeListener;

  constructor(onChange: () => void, onEvent: ChangeListener) {
    this.#onChange = onChange;
    this.#onEvent = onEvent;
  }

  get page(): number {
    return this.#before.length + 1;
  }

  get hasNext(): boolean {
    return this.#next !== null;
  }

  /** Loads the first page for a prefix. */
  open(prefix: string, isLastFirst = this.isLastFirst): Promise<void> {
    this.prefix = prefix;
    this.isLastFirst = isLastFirst;
    this.#before = [];
    return this.#load(undefined);
  }

  next(): Promise<void> {
    if (this.#next === null) return Promise.resolve();
    this.#before.push({ cursor: this.#cursor, last: this.keys.at(-1) });
    return this.#load(this.#next);
  }

  previous(): Promise<void> {
    if (this.#before.length === 0) return Promise.resolve();
    return this.#load(this.#before.pop()!.cursor);
  }

  close(): void {
    this.#run?.abort();
  }

  async #load(cursor: string | undefined): Promise<void> {
    this.#run?.abort();
    const run = this.#run = new AbortController();
    this.loading = true;
    this.watching = false;
    this.#onChange();
    try {
      const watchCursor = await this.#scan(cursor, run.signal);
      this.error = "";
      this.beyond = this.count = undefined;
      this.#isCountDue = true;
      this.#recountMs = 0;
      this.#follow(watchCursor, run.signal);
    } catch (error) {
      if (run.signal.aborted) return;
      this.keys = [];
      this.#next = null;
      this.error = errorText(error);
    }
    this.loading = false;
    this.#onChange();
  }

  /** Reads the page at `cursor`, and returns the position from which to poll. */
  async #scan(cursor: string | undefined, signal: AbortSignal): Promise<string> {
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
    this.#cursor = cursor;
    this.#next = response.cursor;
    return response.watchCursor;
  }

  /** Keeps the page and the count current until `signal` is aborted. */
  async #follow(after: string, signal: AbortSignal): Promise<void> {
    for (let position = after; !signal.aborted; await pause(REFRESH_MS)) {
      await waitUntilVisible(signal);
      await this.#countIfDue(signal);
      let isLive = true;
      try {
        const poll = await pollChanges(this.prefix, position, signal);
        await this.#apply(poll, signal);
        position = poll.cursor;
      } catch {
        isLive = false;
      }
      if (signal.aborted) return;
      this.watching = isLive;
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
    if (hasGap || changes.some((change) => this.#mayBeOnPage(change))) await this.#rescan(signal);
    signal.throwIfAborted();
    for (const change of changes) {
      const { partition, revision, added } = change;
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
    this.#onEvent((name) => hasGap || changes.some((change) => sameKey(change, name)));
  }

  /** Reads the page again, and highlights the keys that have changed. */
  async #rescan(signal: AbortSignal): Promise<void> {
    const before = this.keys;
    await this.#scan(this.#cursor, signal);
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
    const [previous, last] = [this.#before.at(-1)?.last, this.keys.at(-1)];
    if (previous !== undefined && !follows(previous)) return false;
    return this.#next === null || last === undefined || !follows(last);
  }
}
