// Chooses a partition's least recently used cache entries, with a variant of the CLOCK algorithm.
//
// A cursor cycles through the cache ranges in key order, which covers both tiers. Each pass samples
// the entries that it keeps. The next pass evicts the entries that are as old as the oldest eighth
// of that sample, so the first pass only measures.

import { type CacheRule, isCacheEntry, listCacheRanges } from "../../../base/cache_rules.ts";
import type { Revision } from "../../../base/ids.ts";
import { AFTER_ALL_KEYS, type KeyRange } from "../../../base/key_ranges.ts";
import type { Clock, Random } from "../../../platform/ports.ts";
import type { Key } from "../../../store/mod.ts";
import type { StoredRecord } from "../../../store/records/record_page.ts";
import type { DataPartition } from "../../serving/data_partition.ts";
import { RecentReads } from "./recent_reads.ts";

const SAMPLE_SIZE = 512;
/** Fraction of the entries that a pass evicts. Less is closer to LRU, and visits more keys. */
const PASS_SHARE = 1 / 8;
/** Pause after a pass that found no entry, for each key visited. It bounds the wasted CPU time. */
const PAUSE_MS_PER_KEY = 0.005;

/** Statistics of a pass. Only `visitedKeys` includes keys other than the kept cache entries. */
class Pass {
  readonly lastUses: Revision[] = [];
  visitedKeys = 0;
  keptKeys = 0;
  keptBytes = 0;
}

export class LruSweep {
  readonly reads: RecentReads;
  /** Fraction of the entries' memory that remains to be chosen in this round. */
  share = 0;
  readonly #partition: DataPartition;
  readonly #rules: readonly CacheRule[];
  readonly #ranges: readonly KeyRange[];
  readonly #ports: { readonly clock: Clock; readonly random: Random };
  #cursor: Key = "";
  #searchCursor: Key = "";
  #pass = new Pass();
  /** Latest use of an entry that this pass evicts. */
  #horizon: Revision = -1;
  /** Memory of the entries that the previous pass kept. */
  #cacheBytes = 0;
  #pausedUntilMs = 0;

  constructor(
    partition: DataPartition,
    rules: readonly CacheRule[],
    ports: { readonly clock: Clock; readonly random: Random },
  ) {
    this.reads = new RecentReads(partition, rules);
    this.#partition = partition;
    this.#rules = rules;
    this.#ranges = listCacheRanges(rules);
    this.#ports = ports;
  }

  /**
   * Visits up to `keysMax` keys, adds the keys to evict to `victims`, and lowers `share`. A
   * victim stays in the store until its entry is applied, so a later pass may meet it again.
   */
  step(keysMax: number, victims: Map<Key, Revision>): void {
    const { store } = this.#partition;
    const { clock, random } = this.#ports;
    if (clock.monotonicMs() < this.#pausedUntilMs) this.share = 0;
    for (const record of this.#listRecords(this.#cursor)) {
      const { key, revision } = record;
      this.#cursor = key;
      if (this.share <= 0 || keysMax-- === 0) return;
      this.#pass.visitedKeys++;
      if (!this.#isEvictable(record) || victims.has(key)) continue;
      const lastUse = this.reads.findLastUse(record);
      const sizeBytes = store.measureMemory(record);
      if (lastUse > this.#horizon) {
        this.#keep(lastUse, sizeBytes);
        continue;
      }
      // Rounding up would evict a large value from every partition, however small the excess.
      const ownShare = sizeBytes / Math.max(this.#cacheBytes, sizeBytes);
      const isChosen = random.float() * ownShare < this.share;
      this.share -= ownShare;
      if (!isChosen) return;
      victims.set(key, revision);
    }
    this.#endPass();
  }

  /** Looks for an evictable entry among `keysMax` keys, from where the last search ended. */
  hasEntry(keysMax: number): boolean {
    for (const record of this.#listRecords(this.#searchCursor)) {
      this.#searchCursor = record.key;
      if (this.#isEvictable(record)) return true;
      if (--keysMax === 0) return false;
    }
    this.#searchCursor = "";
    return false;
  }

  *#listRecords(from: Key): Generator<StoredRecord> {
    for (const { start, end } of this.#ranges) {
      if (end <= from) continue;
      yield* this.#partition.store.recordsIn({
        start: start > from ? start : from,
        end: end === AFTER_ALL_KEYS ? undefined : end,
        reverse: false,
      });
    }
  }

  #isEvictable(record: StoredRecord): boolean {
    const { store, reservations } = this.#partition;
    return isCacheEntry(this.#rules, record) && !store.isHeld(record.key) &&
      !reservations.isReserved(record.key);
  }

  /** Adds an entry to the pass's reservoir sample. */
  #keep(lastUse: Revision, sizeBytes: number): void {
    const pass = this.#pass;
    const seen = pass.keptKeys++;
    const position = seen < SAMPLE_SIZE ? seen : this.#ports.random.int(seen + 1);
    if (position < SAMPLE_SIZE) pass.lastUses[position] = lastUse;
    pass.keptBytes += sizeBytes;
  }

  #endPass(): void {
    const { lastUses, visitedKeys, keptBytes } = this.#pass;
    this.#horizon = lastUses.sort((a, b) => a - b)[Math.floor(lastUses.length * PASS_SHARE)] ?? -1;
    this.#cacheBytes = keptBytes;
    this.#cursor = "";
    this.#pass = new Pass();
    if (keptBytes > 0) return;
    this.share = 0;
    this.#pausedUntilMs = this.#ports.clock.monotonicMs() + visitedKeys * PAUSE_MS_PER_KEY;
  }
}
