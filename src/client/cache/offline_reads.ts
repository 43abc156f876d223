// Serves stale reads from the caches during an outage (invariant: cache-reads-own-writes).
//
// These are the reads that a cache passes on to the cluster. Such a read is sent as usual, and races
// the outage detector. Once the outage is known, later reads are not sent at all.

import type { CallExecutor } from "../calls/call_executor.ts";
import { linkSignals } from "../calls/on_abort.ts";
import type { OutageDetector } from "../calls/outage_detector.ts";
import type { Key } from "../encoding/key.ts";
import { PagedList } from "../list.ts";
import type { EntryMaybe, KvList, ListOptions, ListSelector, ReadOptions } from "../types.ts";
import { type CacheRegistry, mayListFromCache, MemoryList } from "./registry.ts";

function acceptsAnyAge({ consistency, maxStalenessMs }: ReadOptions): boolean {
  return consistency === "stale" && maxStalenessMs === undefined;
}

export class OfflineReads {
  readonly #caller: CallExecutor;
  readonly #caches: CacheRegistry;
  readonly #outages: OutageDetector;

  constructor(caller: CallExecutor, caches: CacheRegistry, outages: OutageDetector) {
    this.#caller = caller;
    this.#caches = caches;
    this.#outages = outages;
  }

  /** Reads keys with `ask`, or during an outage from the caches, if they can serve all keys. */
  async getMany<T>(
    keys: readonly Key[],
    options: ReadOptions,
    ask: (options: ReadOptions) => Promise<EntryMaybe<T>[]>,
  ): Promise<EntryMaybe<T>[]> {
    const caches = [...this.#caches.all];
    const isCovered = (key: Key) => caches.some((cache) => cache.covers(key));
    if (!acceptsAnyAge(options) || caches.length === 0 || !keys.every(isCovered)) {
      return await ask(options);
    }
    const findEntries = () => {
      const entries = keys.map((key) =>
        caches.map((cache) => cache.get<T>(key, options, "offline")).find(Boolean)
      );
      return entries.every((entry) => entry !== undefined) ? entries : undefined;
    };
    const entries = this.#outages.isDown ? findEntries() : undefined;
    if (entries !== undefined) return entries;
    const stop = new AbortController();
    const { signal, unlink } = linkSignals(stop.signal, options.signal);
    try {
      return await this.#outages.race(ask({ ...options, signal }), findEntries);
    } finally {
      stop.abort();
      unlink();
    }
  }

  /** Lists from the cluster, or from a cache if an outage precedes the first page. */
  list<T>(selector: ListSelector, options: ListOptions): KvList<T> {
    const isEligible = acceptsAnyAge(options) && mayListFromCache(options);
    const caches = isEligible ? [...this.#caches.all].filter((one) => one.lists(selector)) : [];
    if (caches.length === 0) return new PagedList<T>(this.#caller, selector, options);
    const findList = () => {
      const page = caches.map((cache) => cache.list<T>(selector, options, "offline")).find(Boolean);
      return page && new MemoryList(page);
    };
    const list = this.#outages.isDown ? findList() : undefined;
    return list ?? new PagedList<T>(this.#caller, selector, options, {
      raceFirstPage: (page) => this.#outages.race(page.then(() => undefined), findList),
    });
  }
}
