// LRU cache of decoded inline collections, validated by revision, so that consecutive commands on a
// key need not parse its JSON again.

import type { Revision } from "../../base/ids.ts";
import { REDIS_KEPT_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { storedLength } from "../../store/mod.ts";
import type { Key, RecordView } from "../../store/types.ts";
import type { Kind, ShortKinds, ShortStructure, StructureKinds } from "../../redis_data/codec.ts";
import { structureOf } from "./accessor.ts";

interface Kept {
  readonly kind: Kind;
  readonly structure: ShortStructure;
  /** Revision of the record that the collection corresponds to. */
  readonly revision: Revision;
  readonly sizeBytes: number;
}

export class KeptStructures {
  /** Entries by key, least recently used first. */
  readonly #kept = new Map<Key, Kept>();
  /** Total stored size of the cached collections. */
  #sizeBytes = 0;

  /**
   * Removes and returns a record's collection if it is cached. The caller takes ownership, because
   * commands modify it in place and may then be aborted. Call `keep` once the resulting record is
   * known.
   */
  take<K extends Kind>({ key, revision }: RecordView, kind: K): ShortKinds[K] | undefined {
    const kept = this.#kept.get(key);
    if (kept === undefined) return undefined;
    this.#drop(key, kept);
    const isSame = kept.revision === revision && kept.kind === kind;
    return isSame ? kept.structure as ShortKinds[K] : undefined;
  }

  /**
   * Returns a record's collection for reading, valid only in this event-loop turn. Throws like
   * {@linkcode structureOf}.
   */
  read<K extends Kind>(record: RecordView | undefined, kind: K): StructureKinds[K] | undefined {
    if (record === undefined) return undefined;
    const structure = this.take(record, kind) ?? structureOf(record, kind) as ShortKinds[K];
    const { key, revision, value } = record;
    this.keep(key, { kind, structure, revision, sizeBytes: storedLength(value) });
    return structure;
  }

  keep(key: Key, kept: Kept): void {
    const before = this.#kept.get(key);
    if (before !== undefined) this.#drop(key, before);
    this.#kept.set(key, kept);
    this.#sizeBytes += kept.sizeBytes;
    for (const [oldest, one] of this.#kept) {
      if (this.#sizeBytes <= REDIS_KEPT_SIZE_BYTES_MAX) break;
      this.#drop(oldest, one);
    }
  }

  #drop(key: Key, { sizeBytes }: Kept): void {
    this.#kept.delete(key);
    this.#sizeBytes -= sizeBytes;
  }
}
