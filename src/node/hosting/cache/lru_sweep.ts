// Chooses a partition's least recently used cache entries, with a variant of the CLOCK algorithm.
//
// A cursor cycles through the cache ranges in key order, which covers both tiers. Each pass samples
// the entries that it keeps. The next pass evicts the entries that are as old as the oldest eighth
// of that sample, so the first pass only measures. While nothing is evicted, a slow survey
// continues the passes, so that every replica knows the size and the ages of its cache entries.

import { type CacheRule, isCacheEntry, listCacheRanges } from "../../../base/cache_rules.ts";
import type { Revision } from "../../../base/ids.ts";
import { AFTER_ALL_KEYS, type KeyRange } from "../../../base/key_ranges.ts";
import type { Clock, Random } from "../../../platform/ports.ts";
import type { Key } from "../../../store/mod.ts";
import type { StoredRecord } from "../../../store/records/record_page.ts";
import type { DataPartition } from "../../serving/data_partition.ts";
import { RecentReads } from "./recent_reads.ts";
import { RevisionTimes } from "./revision_times.ts";

const SAMPLE_SIZE = 512;
/** Fraction of the entries that a pass evicts. Less is closer to LRU, and visits more keys. */
export const PASS_SHARE = 1 / 8;
/** Number of sampled entries that `listAgesMs` looks up, and of the groups that it returns. */
const AGES_SAMPLE_SIZE = 128;
const AGE_GROUPS = 16;
/** Least interval between the passes of the survey. */
const SURVEY_INTERVAL_MS = 1000;
/**
 * Interval for each key that the last pass visited, while the partition's size is steady. It keeps
 * the survey's CPU time from growing with the cache, until the interval reaches its maximum.
 */
const STEADY_INTERVAL_MS_PER_KEY = 10;
const STEADY_INTERVAL_MS_MAX = 30_000;
/** Fraction of the entries' memory by which the size of a steady partition may change. */
const STEADY_SHARE = 1 / 16;
/** Pause after a pass that found no entry, for each key visited. It bounds the wasted CPU time. */
const PAUSE_MS_PER_KEY = 0.005;

/** Statistics of a pass. Only `visitedKeys` includes keys other than the kept cache entries. */
class Pass {
  readonly sample: { readonly key: Key; readonly lastUseMs: number }[] = [];
  /** Applied index when the pass visited its first key. */
  startIndex: Revision | undefined;
  visitedKeys = 0;
  keptKeys = 0;
  keptBytes = 0;
}

export class LruSweep {
  readonly reads: RecentReads;
  readonly times: RevisionTimes;
  /** Fraction of the entries' memory that remains to be chosen in this round. */
  share = 0;
  /** Time for which an entry must have been unused to be chosen in this round. */
  #ageMsMin = 0;
  /** Number of passes that have ended in this round since its last victim. */
  #fruitlessPasses = 0;
  readonly #partition: DataPartition;
  readonly #rules: readonly CacheRule[];
  readonly #ranges: readonly KeyRange[];
  readonly #ports: { readonly clock: Clock; readonly random: Random };
  #cursor: Key = "";
  #searchCursor: Key = "";
  #pass = new Pass();
  /** Latest use of an entry that this pass evicts. */
  #horizonMs = -Infinity;
  #lastPass = new Pass();
  #lastPassEndMs = -Infinity;
  /** Memory of the other data at the end of the last pass. */
  #durableBytes = 0;
  #pausedUntilMs = 0;
  /** Whether the survey has started or continued the current pass. */
  #isSurveying = false;

  constructor(
    partition: DataPartition,
    rules: readonly CacheRule[],
    ports: { readonly clock: Clock; readonly random: Random },
  ) {
    this.reads = new RecentReads(partition, rules, ports.clock);
    this.times = new RevisionTimes(partition, ports.clock.monotonicMs());
    this.#partition = partition;
    this.#rules = rules;
    this.#ranges = listCacheRanges(rules);
    this.#ports = ports;
  }

  /** Estimated memory of the cache entries. Data added since the last pass does not count yet. */
  get cacheBytes(): number {
    const { dataBytes, coldBytes } = this.#partition.store;
    const restBytes = Math.max(0, dataBytes - coldBytes - this.#durableBytes);
    return Math.min(this.#lastPass.keptBytes, restBytes);
  }

  /** Whether the last pass is so old that `survey` should run. */
  get needsSurvey(): boolean {
    // A pass that pauses for long would count both the entries that expire and their successors.
    if (this.#isSurveying) return true;
    const { startIndex, visitedKeys, keptBytes } = this.#lastPass;
    const ageMs = this.#ports.clock.monotonicMs() - this.#lastPassEndMs;
    if (startIndex === this.#partition.appliedIndex || ageMs < SURVEY_INTERVAL_MS) return false;
    const { dataBytes, coldBytes } = this.#partition.store;
    const changeBytes = Math.abs(dataBytes - coldBytes - this.#durableBytes - keptBytes);
    return changeBytes > STEADY_SHARE * keptBytes ||
      ageMs >= Math.min(visitedKeys * STEADY_INTERVAL_MS_PER_KEY, STEADY_INTERVAL_MS_MAX);
  }

  /** Starts a round that chooses up to `share` of the entries, among those of at least this age. */
  beginRound(share: number, ageMsMin: number): void {
    this.share = share;
    this.#ageMsMin = ageMsMin;
    this.#fruitlessPasses = 0;
  }

  /**
   * Visits up to `keysMax` keys, adds the keys to evict to `victims`, and lowers `share`. A
   * victim stays in the store until its entry is applied, so a later pass may meet it again.
   */
  step(keysMax: number, victims: Map<Key, Revision>): void {
    const { clock, random } = this.#ports;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#pausedUntilMs) this.share = 0;
    const horizonMs = Math.min(this.#horizonMs, nowMs - this.#ageMsMin);
    for (const record of this.#continuePass()) {
      const { key, revision } = record;
      if (this.share <= 0 || keysMax-- === 0) return;
      this.#pass.visitedKeys++;
      if (!this.#isEvictable(record) || victims.has(key)) continue;
      const lastUseMs = this.#findLastUseMs(record, nowMs);
      if (lastUseMs > horizonMs) {
        this.#keep(record, lastUseMs);
        continue;
      }
      // Rounding up would evict a large value from every partition, however small the excess.
      const sizeBytes = this.#partition.store.measureMemory(record);
      const ownShare = sizeBytes / Math.max(this.#lastPass.keptBytes, sizeBytes);
      const isChosen = random.float() * ownShare < this.share;
      this.share -= ownShare;
      if (!isChosen) return;
      victims.set(key, revision);
      this.#fruitlessPasses = 0;
    }
    const { keptBytes, visitedKeys } = this.#endPass(nowMs);
    // The first of these passes may have started earlier, and the second may have had a stale
    // horizon.
    if (keptBytes === 0 || ++this.#fruitlessPasses === 3) this.share = 0;
    if (keptBytes === 0) this.#pausedUntilMs = nowMs + visitedKeys * PAUSE_MS_PER_KEY;
  }

  /** Visits up to `keysMax` keys without choosing any, and returns how many it has visited. */
  survey(keysMax: number): number {
    const nowMs = this.#ports.clock.monotonicMs();
    let count = 0;
    this.#isSurveying = true;
    for (const record of this.#continuePass()) {
      if (count === keysMax) return count;
      count++;
      this.#pass.visitedKeys++;
      if (this.#isEvictable(record)) this.#keep(record, this.#findLastUseMs(record, nowMs));
    }
    this.#endPass(nowMs);
    return count;
  }

  /**
   * Splits the entries by age into groups of equal memory, and returns the age of each group's
   * youngest entry, oldest group first. The list is empty if no sampled entry is left.
   */
  listAgesMs(): number[] {
    const { store } = this.#partition;
    const { sample } = this.#lastPass;
    const nowMs = this.#ports.clock.monotonicMs();
    const stride = Math.ceil(sample.length / AGES_SAMPLE_SIZE);
    const entries = sample.flatMap(({ key }, i) => {
      const record = i % stride === 0 ? store.findInPlace(key) : undefined;
      if (record === undefined || !this.#isEvictable(record)) return [];
      const ageMs = Math.max(0, nowMs - this.#findLastUseMs(record, nowMs));
      return [{ ageMs, sizeBytes: store.measureMemory(record) }];
    }).sort((a, b) => b.ageMs - a.ageMs);
    const totalBytes = entries.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    const agesMs: number[] = [];
    let sumBytes = 0;
    for (const { ageMs, sizeBytes } of entries) {
      sumBytes += sizeBytes;
      while (agesMs.length < Math.floor(AGE_GROUPS * sumBytes / totalBytes)) {
        agesMs.push(Math.floor(ageMs));
      }
    }
    return agesMs;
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

  /** Yields the records from the cursor, which stays at the last of them. */
  *#continuePass(): Generator<StoredRecord> {
    this.#pass.startIndex ??= this.#partition.appliedIndex;
    for (const record of this.#listRecords(this.#cursor)) {
      this.#cursor = record.key;
      yield record;
    }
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

  /** Returns the time of the last read or write of a record. */
  #findLastUseMs({ key, revision }: StoredRecord, nowMs: number): number {
    return Math.max(this.times.findTimeMs(revision, nowMs), this.reads.findLastReadMs(key, nowMs));
  }

  /** Adds an entry to the pass's reservoir sample. */
  #keep(record: StoredRecord, lastUseMs: number): void {
    const pass = this.#pass;
    const seen = pass.keptKeys++;
    const position = seen < SAMPLE_SIZE ? seen : this.#ports.random.int(seen + 1);
    if (position < SAMPLE_SIZE) pass.sample[position] = { key: record.key, lastUseMs };
    pass.keptBytes += this.#partition.store.measureMemory(record);
  }

  /** Starts the next pass, and returns the one that has ended. */
  #endPass(nowMs: number): Pass {
    const pass = this.#lastPass = this.#pass;
    const { dataBytes, coldBytes } = this.#partition.store;
    const sample = pass.sample.sort((a, b) => a.lastUseMs - b.lastUseMs);
    this.#horizonMs = sample[Math.floor(sample.length * PASS_SHARE)]?.lastUseMs ?? -Infinity;
    this.#durableBytes = Math.max(0, dataBytes - coldBytes - pass.keptBytes);
    this.#lastPassEndMs = nowMs;
    this.#isSurveying = false;
    this.#cursor = "";
    this.#pass = new Pass();
    return pass;
  }
}
