// Evicts cache entries through the log when a voter is short of memory (invariant:
// only-caches-are-evicted).
//
// Every replica tells its leader which entries its clients have read, and which fraction of the
// entries its node needs evicted. The leader chooses that fraction in a round, and proposes it. It
// then ignores the replica's demands until the replica has applied the round, so a slow follower
// cannot empty the cache.

import { type CacheRule, listCacheRanges } from "../../base/cache_rules.ts";
import type { NodeId, PartitionId, Revision } from "../../base/ids.ts";
import {
  CACHE_ROUND_STEPS_MAX,
  EXPIRE_BATCH_KEYS,
  HISTORY_BYTES_SHORT,
} from "../../base/limits.ts";
import type { Random } from "../../platform/ports.ts";
import type { Key } from "../../store/mod.ts";
import { type CacheReport, encodeCacheReport } from "../peer/cache_codec.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import { TimeSlices } from "../api/time_slices.ts";
import type { DataPartition } from "../serving/data_partition.ts";
import type { MemoryGuard } from "../pressure/memory_guard.ts";
import { LruSweep } from "../hosting/cache/lru_sweep.ts";

/** Interval between reports, unless eviction is under way. */
const TELL_INTERVAL_MS = 250;
/** Number of ticks without a prospect of eviction after which a full node rejects writes. */
const FRUITLESS_TICKS_MAX = 60;
/** Number of victims after which a round ends, which bounds the entries that it proposes. */
const ROUND_KEYS_MAX = 8_000;
/** Memory of the watch history above which trimming it comes before eviction. */
const HISTORIC_BYTES_MAX = 4 * HISTORY_BYTES_SHORT;
/** Fraction of a small partition's size to which its history is trimmed. It holds evicted values. */
const HISTORY_SHARE = 1 / 16;

interface CacheEvictionDeps extends NodeDeps {
  readonly random: Random;
  readonly memory: Pick<MemoryGuard, "cacheBudget" | "evictedKeys">;
  /** Whether leaders evict for this node, which they do not for a read replica. */
  readonly isVoter: boolean;
}

interface Cache {
  readonly sweep: LruSweep;
  /** Applied index after the last round that had victims, or Infinity during a round. */
  evictedIndex: Revision;
}

export class CacheEviction {
  readonly #deps: CacheEvictionDeps;
  #rules: readonly CacheRule[] | undefined;
  #caches = new WeakMap<DataPartition, Cache>();
  /** The end of the queue of rounds. They run one at a time, so that they share the time slices. */
  #rounds: Promise<void> = Promise.resolve();
  #nextTellMs = 0;
  #evictedKeys = 0;
  /** Number of consecutive ticks in which this node needed eviction and had no prospect of it. */
  #fruitlessTicks = 0;
  #isOn = false;

  constructor(deps: CacheEvictionDeps) {
    this.#deps = deps;
  }

  /** Returns whether any rule allows eviction. It follows the map even before the first tick. */
  isOn(): boolean {
    if (this.#deps.topology.map.caches !== this.#rules) this.#adoptRules();
    return this.#isOn;
  }

  /** Sends this node's reports if they are due. Call once per tick. */
  tick(): void {
    const { clock, hosting, leaders, memory, nodeId, transport } = this.#deps;
    if (!this.isOn()) return;
    const budget = memory.cacheBudget;
    this.#fruitlessTicks = budget.excessShare === 0 || this.#hasProspect()
      ? 0
      : this.#fruitlessTicks + 1;
    budget.isExhausted = this.#fruitlessTicks >= FRUITLESS_TICKS_MAX;
    const isDue = clock.monotonicMs() >= this.#nextTellMs;
    if (isDue) this.#nextTellMs = clock.monotonicMs() + TELL_INTERVAL_MS;
    else if (budget.excessShare === 0 || !budget.canMakeRoom) return;
    const share = budget.excessShare;
    const reports = new Map<NodeId, CacheReport>();
    for (const [partition] of hosting.stores()) {
      const data = hosting.data(partition)?.data;
      const leader = leaders.leaderOf(partition);
      if (data === undefined || leader === undefined) continue;
      const hashes = this.#openCache(data).sweep.reads.takeUnsent();
      if (share === 0 && hashes.length === 0) continue;
      if (!reports.has(leader)) reports.set(leader, { share, replicas: [] });
      reports.get(leader)!.replicas.push({ partition, appliedIndex: data.appliedIndex, hashes });
    }
    for (const [to, report] of reports) {
      if (to === nodeId) this.receive(nodeId, report);
      else transport.request(to, encodeCacheReport(report), TELL_INTERVAL_MS);
    }
  }

  /** Handles the report of a member, which may be this node. */
  receive(from: NodeId, { share, replicas }: CacheReport): void {
    const { hosting, topology } = this.#deps;
    for (const { partition, appliedIndex, hashes } of replicas) {
      const data = hosting.data(partition)?.data;
      if (!this.isOn() || !data?.replica.isLeader) continue;
      const cache = this.#openCache(data);
      for (const hash of hashes) cache.sweep.reads.addHash(hash);
      const isVoter = topology.map.partitions[partition].replicas.some((r) => r.nodeId === from);
      if (!(share > 0) || !isVoter || appliedIndex < cache.evictedIndex) continue;
      const { store } = data;
      data.trimHistory(Math.min(HISTORY_BYTES_SHORT, Math.ceil(HISTORY_SHARE * store.dataBytes)));
      if (Math.min(store.historicBytes, store.stats().historyBytes) > HISTORIC_BYTES_MAX) continue;
      cache.sweep.share = share;
      cache.evictedIndex = Infinity;
      this.#rounds = this.#rounds.then(() => this.#runRound(partition, data, cache));
    }
  }

  /**
   * Returns whether keys were evicted since the last call, or one replica, in turn, holds an entry.
   * Evictions alone would not do: they pause while this node lags or a leader is missing.
   */
  #hasProspect(): boolean {
    const { hosting, isVoter, memory } = this.#deps;
    if (!isVoter) return false;
    const before = this.#evictedKeys;
    this.#evictedKeys = memory.evictedKeys;
    if (this.#evictedKeys > before) return true;
    const partitions = Array.from(hosting.stores(), ([partition]) => partition);
    const data = hosting.data(partitions[this.#fruitlessTicks % partitions.length])?.data;
    return data !== undefined && this.#openCache(data).sweep.hasEntry(EXPIRE_BATCH_KEYS);
  }

  #adoptRules(): void {
    const { hosting, topology } = this.#deps;
    this.#rules = topology.map.caches;
    this.#isOn = listCacheRanges(this.#rules ?? []).length > 0;
    this.#caches = new WeakMap();
    this.#fruitlessTicks = 0;
    hosting.load.forgetCacheReads();
  }

  #openCache(data: DataPartition): Cache {
    let cache = this.#caches.get(data);
    if (cache === undefined) {
      cache = { sweep: new LruSweep(data, this.#rules!, this.#deps), evictedIndex: 0 };
      this.#caches.set(data, cache);
      data.load.cacheReads = cache.sweep.reads;
    }
    return cache;
  }

  /** Chooses victims and proposes them. It does not wait for the commit. */
  async #runRound(partition: PartitionId, data: DataPartition, cache: Cache): Promise<void> {
    const { clock, hosting, topology } = this.#deps;
    const isCurrent = () =>
      hosting.data(partition)?.data === data && data.replica.isLeader &&
      topology.map.caches === this.#rules && this.#caches.get(data) === cache;
    const chosen = new Map<Key, Revision>();
    const slices = new TimeSlices(clock);
    await slices.rest();
    for (let steps = 0; steps < CACHE_ROUND_STEPS_MAX && cache.sweep.share > 0; steps++) {
      if (!isCurrent() || chosen.size >= ROUND_KEYS_MAX) break;
      cache.sweep.step(EXPIRE_BATCH_KEYS, chosen);
      if (slices.isOver) await slices.rest();
    }
    const victims = Array.from(isCurrent() ? chosen : [], ([key, revision]) => ({ key, revision }));
    const proposals: Promise<unknown>[] = [];
    while (victims.length > 0) {
      proposals.push(data.evict(victims.splice(0, EXPIRE_BATCH_KEYS), topology.epoch));
    }
    void Promise.all(proposals).then(() => {
      cache.evictedIndex = proposals.length > 0 ? data.appliedIndex : 0;
    });
  }
}
