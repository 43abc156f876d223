// A read-through cache of decoded sets of libraries. Every read validates the cached set against the
// revisions of its records, and concurrent misses share one fetch.

import { containsKey } from "../../base/key_ranges.ts";
import { findLibraryRange } from "../../base/library_keys.ts";
import {
  REDIS_LIBRARIES_MAX,
  REDIS_LIBRARIES_SIZE_BYTES_MAX,
  REDIS_MERGED_LIBRARY_SETS_MAX,
  REDIS_SCRIPTS_SIZE_BYTES_MAX,
} from "../../base/limits.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { isCollectionMarker, pageAfter, type PageQuery, plainLength } from "../../store/mod.ts";
import type { Key, RecordView } from "../../store/types.ts";
import { FailureError } from "../errors.ts";
import { retryUntilDeadline } from "../../node/api/submission.ts";
import type { KeyspaceOptions } from "../keyspace/keyspace_results.ts";
import { decodeRecord, LibrarySet } from "./library_set.ts";

export interface LibraryReaderOptions extends Omit<KeyspaceOptions, "forward"> {
  digestOf(text: string): string;
}

interface Listing {
  readonly records: readonly RecordView[];
  /** False if the set has more records than a node reads at once. */
  readonly isComplete: boolean;
}

export class LibraryReader {
  readonly #options: LibraryReaderOptions;
  /** Decoded sets, the least recently used first. */
  readonly #cache = new Map<Key, LibrarySet>();
  #cachedBytes = 0;
  readonly #fetches = new Map<string, Promise<LibrarySet>>();

  constructor(options: LibraryReaderOptions) {
    this.#options = options;
  }

  /** Returns the set as it was last read, which may be outdated. */
  peek(key: Key): LibrarySet | undefined {
    const set = this.#cache.get(key);
    return set && this.#keep(set);
  }

  /** Reads a set linearizably, or from the local replica. Throws `CommandError`. */
  async read(key: Key, readsLocally = false): Promise<LibrarySet> {
    const { records } = await this.scan(key, "keys", readsLocally);
    if (records.length === 0) return this.#keep(new LibrarySet(key, []));
    const id = `${readsLocally} ${key}`;
    // A fetch that is in flight may have started before this read, so it only fills the cache.
    if (!this.peek(key)?.matches(records)) await this.#fetches.get(id)?.catch(() => {});
    const cached = this.peek(key);
    if (cached?.matches(records)) return cached;
    const fetched = this.#fetches.get(id) ??
      this.#fetch(key, readsLocally).finally(() => this.#fetches.delete(id));
    this.#fetches.set(id, fetched);
    return await fetched;
  }

  /** Reads the records of a set, without decoding them. Throws `CommandError`. */
  async scan(key: Key, want: "keys" | "records", readsLocally = false): Promise<Listing> {
    const { service } = this.#options;
    const forward = readsLocally ? "local-reads" : "forward";
    const range = findLibraryRange(key);
    const limit = REDIS_MERGED_LIBRARY_SETS_MAX * REDIS_LIBRARIES_MAX;
    const sizeBytesMax = REDIS_MERGED_LIBRARY_SETS_MAX * REDIS_LIBRARIES_SIZE_BYTES_MAX;
    const end = range?.end ?? `${key}\0`;
    let query: PageQuery = { start: key, end, reverse: false, want, limit, sizeBytesMax };
    const records: RecordView[] = [];
    for (let sizeBytes = 0;;) {
      const page = await retryUntilDeadline(
        { ...this.#options, forward },
        (options) => service.scanPage(service.partitionOf(key), query, undefined, options),
      );
      if (!page.ok) throw new FailureError({ ...page, outcome: "none" });
      for (const record of page.records) {
        if (record.key !== key && !containsKey(range!, record.key)) continue;
        sizeBytes += isCollectionMarker(record.value) ? 0 : plainLength(record.value);
        if (records.length === limit || sizeBytes > sizeBytesMax) {
          return { records, isComplete: false };
        }
        records.push(record);
      }
      if (page.resume === undefined) return { records, isComplete: true };
      query = pageAfter(query, page.resume);
    }
  }

  async #fetch(key: Key, readsLocally: boolean): Promise<LibrarySet> {
    const { records, isComplete } = await this.scan(key, "records", readsLocally);
    if (!isComplete) {
      throw new CommandError(
        `ERR Cannot decode the libraries: too much was written to ${key} through another API; ` +
          "FUNCTION FLUSH deletes it",
      );
    }
    const decoded = records.map((record) => {
      const cached = this.#cache.get(key)?.records.get(record.key);
      if (cached?.revision === record.revision) return cached;
      return decodeRecord(key, record, this.#options.digestOf);
    });
    return this.#keep(new LibrarySet(key, decoded));
  }

  #keep(set: LibrarySet): LibrarySet {
    this.#drop(set.key);
    if (set.records.size === 0) return set;
    this.#cache.set(set.key, set);
    this.#cachedBytes += set.sizeBytes;
    while (this.#cachedBytes > REDIS_SCRIPTS_SIZE_BYTES_MAX) {
      this.#drop(this.#cache.keys().next().value!);
    }
    return set;
  }

  #drop(key: Key): void {
    this.#cachedBytes -= this.#cache.get(key)?.sizeBytes ?? 0;
    this.#cache.delete(key);
  }
}
