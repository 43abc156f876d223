// LRU cache of decoded inline collections, validated by revision, so that consecutive commands on a
// key need not parse its JSON again.

import type { Revision } from "../../base/ids.ts";
import { REDIS_KEPT_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { storedLength } from "../../store/mod.ts";
import type { Key, RecordView } from "../../store/types.ts";
import {
  type CollectionKinds,
  countMembers,
  type InlineCollection,
  type InlineKinds,
  type Kind,
} from "../../redis_data/codec.ts";
import type { HeadroomMeter } from "../headroom.ts";
import { decodeRecord } from "./accessor.ts";

interface CacheEntry {
  readonly kind: Kind;
  readonly collection: InlineCollection;
  /** Revision of the record that the collection corresponds to. */
  readonly revision: Revision;
  readonly sizeBytes: number;
}

/** The size of a cache. Each member counts with `memberBytes` beside its stored size. */
interface Capacity {
  readonly sizeBytesMax: number;
  readonly memberBytes: number;
}

export class DecodedCache {
  /** Entries by key, least recently used first. */
  readonly #entries = new Map<Key, CacheEntry>();
  /** Total stored size of the cached collections. */
  #sizeBytes = 0;
  readonly #meterHeadroom: (() => HeadroomMeter) | undefined;
  readonly #capacity: Capacity;

  constructor(
    meterHeadroom?: () => HeadroomMeter,
    capacity: Capacity = { sizeBytesMax: REDIS_KEPT_SIZE_BYTES_MAX, memberBytes: 0 },
  ) {
    this.#capacity = capacity;
    this.#meterHeadroom = meterHeadroom;
  }

  /**
   * Removes and returns a record's collection if it is cached. The caller takes ownership, because
   * commands modify it in place and may then be aborted. Call `keep` once the resulting record is
   * known.
   */
  take<K extends Kind>({ key, revision }: RecordView, kind: K): InlineKinds[K] | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    this.#drop(key, entry);
    const isSame = entry.revision === revision && entry.kind === kind;
    return isSame ? entry.collection as InlineKinds[K] : undefined;
  }

  /**
   * Returns a record's collection for reading, valid only in this event-loop turn. Throws like
   * {@linkcode decodeRecord}.
   */
  read<K extends Kind>(record: RecordView | undefined, kind: K): CollectionKinds[K] | undefined {
    if (record === undefined) return undefined;
    const collection = this.take(record, kind) ??
      decodeRecord(record, kind, this.#meterHeadroom?.()) as InlineKinds[K];
    const { key, revision, value } = record;
    const sizeBytes = storedLength(value) + this.#capacity.memberBytes * countMembers(collection);
    this.keep(key, { kind, collection, revision, sizeBytes });
    return collection;
  }

  keep(key: Key, entry: CacheEntry): void {
    const before = this.#entries.get(key);
    if (before !== undefined) this.#drop(key, before);
    this.#entries.set(key, entry);
    this.#sizeBytes += entry.sizeBytes;
    // Starting an iteration skips all deleted entries, so it must not happen on every call.
    if (this.#sizeBytes <= this.#capacity.sizeBytesMax) return;
    for (const [oldest, entry] of this.#entries) {
      if (this.#sizeBytes <= this.#capacity.sizeBytesMax) break;
      this.#drop(oldest, entry);
    }
  }

  #drop(key: Key, { sizeBytes }: CacheEntry): void {
    this.#entries.delete(key);
    this.#sizeBytes -= sizeBytes;
  }
}
