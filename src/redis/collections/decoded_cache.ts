// LRU cache of decoded inline collections, validated by revision, so that consecutive commands on a
// key need not parse its JSON again.

import { LRUCache } from "lru-cache";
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
  readonly #entries: LRUCache<Key, CacheEntry>;
  readonly #meterHeadroom: (() => HeadroomMeter) | undefined;
  readonly #memberBytes: number;

  constructor(
    meterHeadroom?: () => HeadroomMeter,
    capacity: Capacity = { sizeBytesMax: REDIS_KEPT_SIZE_BYTES_MAX, memberBytes: 0 },
  ) {
    this.#entries = new LRUCache({
      maxSize: capacity.sizeBytesMax,
      sizeCalculation: ({ sizeBytes }) => sizeBytes,
    });
    this.#memberBytes = capacity.memberBytes;
    this.#meterHeadroom = meterHeadroom;
  }

  /**
   * Removes and returns a record's collection if it is cached. The caller takes ownership, because
   * commands modify it in place and may then be aborted. Call `keep` once the resulting record is
   * known.
   */
  take<K extends Kind>(record: RecordView, kind: K): InlineKinds[K] | undefined {
    const collection = this.#find(record, kind);
    this.#entries.delete(record.key);
    return collection;
  }

  /**
   * Returns a record's collection for reading, valid only in this event-loop turn. Throws like
   * {@linkcode decodeRecord}.
   */
  read<K extends Kind>(record: RecordView | undefined, kind: K): CollectionKinds[K] | undefined {
    if (record === undefined) return undefined;
    const cached = this.#find(record, kind);
    if (cached !== undefined) return cached;
    const collection = decodeRecord(record, kind, this.#meterHeadroom?.()) as InlineKinds[K];
    const { key, revision, value } = record;
    const sizeBytes = storedLength(value) + this.#memberBytes * countMembers(collection);
    this.keep(key, { kind, collection, revision, sizeBytes });
    return collection;
  }

  keep(key: Key, entry: CacheEntry): void {
    // Reach: REDIS_KEPT_SIZE_BYTES_MAX
    this.#entries.set(key, entry);
  }

  #find<K extends Kind>({ key, revision }: RecordView, kind: K): InlineKinds[K] | undefined {
    const entry = this.#entries.get(key);
    const isSame = entry?.revision === revision && entry.kind === kind;
    return isSame ? entry.collection as InlineKinds[K] : undefined;
  }
}
