// Approximate times of the last reads of a partition's cache entries, in a hash table without keys.
// Keys that collide share a time, which can only delay an eviction. Nothing here is replicated.

import { type CacheRule, findCachePolicy } from "../../../base/cache_rules.ts";
import { CACHE_READ_SLOTS_MAX, CACHE_READS_SENT_MAX } from "../../../base/limits.ts";
import type { Clock } from "../../../platform/ports.ts";
import type { Key } from "../../../store/mod.ts";

interface ReadPartition {
  readonly replica: { readonly isLeader: boolean };
  readonly store: { readonly size: number };
}

/** Returns the 32-bit FNV-1a hash of a key, with its high bits folded into the low ones. */
function hashKey(key: Key): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  return hash ^ hash >>> 15;
}

export class RecentReads {
  readonly #partition: ReadPartition;
  readonly #rules: readonly CacheRule[];
  readonly #clock: Clock;
  /**
   * The low 32 bits of a monotonic time in ms for each slot, or 0. The length is a power of two.
   */
  #times = new Uint32Array(1);
  /** Hashes of the keys that this follower has read since it last told its leader. */
  readonly #unsent = new Set<number>();

  constructor(partition: ReadPartition, rules: readonly CacheRule[], clock: Clock) {
    this.#clock = clock;
    this.#partition = partition;
    this.#rules = rules;
  }

  /** Records a read by a client of this replica. */
  add(key: Key): void {
    if (findCachePolicy(this.#rules, key) === "noeviction") return;
    const hash = hashKey(key);
    this.addHash(hash);
    if (this.#partition.replica.isLeader || this.#unsent.size >= CACHE_READS_SENT_MAX) return;
    this.#unsent.add(hash);
  }

  takeUnsent(): number[] {
    const hashes = [...this.#unsent];
    this.#unsent.clear();
    return hashes;
  }

  addHash(hash: number): void {
    const { store } = this.#partition;
    while (this.#times.length < Math.min(2 * store.size, CACHE_READ_SLOTS_MAX)) {
      const doubled = new Uint32Array(2 * this.#times.length);
      doubled.set(this.#times);
      doubled.set(this.#times, this.#times.length);
      this.#times = doubled;
    }
    this.#times[hash & this.#times.length - 1] = Math.ceil(this.#clock.monotonicMs());
  }

  /** Returns the time of the last read of a key, or -Infinity if none is known. */
  findLastReadMs(key: Key, nowMs: number): number {
    const now = Math.ceil(nowMs);
    const time = this.#times[hashKey(key) & this.#times.length - 1];
    return time === 0 ? -Infinity : now - (now - time >>> 0);
  }
}
