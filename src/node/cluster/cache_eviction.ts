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
import type { CacheBudget } from "../hosting/cache/cache_budget.ts";
import { LruSweep } from "../hosting/cache/lru_sweep.ts";

/** Interval between reports, unless eviction is under way. */
const TELL_INTERVAL_MS = 250;
/** Number of victims after which a round ends, which bounds the entries that it proposes. */
const ROUND_KEYS_MAX = 8_000;
/** Memory of the watch history above which trimming it comes before eviction. */
const HISTORIC_BYTES_MAX = 4 * HISTORY_BYTES_SHORT;

interface CacheEvictionDeps extends NodeDeps {
  readonly random: Random;
  readonly budget: CacheBudget;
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
  /** Whether any rule allows eviction. */
  isOn = false;

  constructor(deps: CacheEvictionDeps) {
    this.#deps = deps;
  }

  /** Adopts the map's rules, and sends this node's reports if they are due. Call once per tick. */
  tick(): void {
    const { budget, clock, hosting, leaders, nodeId, topology, transport } = this.#deps;
    if (topology.map.caches !== this.#rules) this.#adoptRules();
    if (!this.isOn) return;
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
      if (!this.isOn || !data?.replica.isLeader) continue;
      const cache = this.#openCache(data);
      for (const hash of hashes) cache.sweep.reads.addHash(hash);
      const isVoter = topology.map.partitions[partition].replicas.some((r) => r.nodeId === from);
      if (!(share > 0) || !isVoter || appliedIndex < cache.evictedIndex) continue;
      const { store } = data;
      data.trimHistory(HISTORY_BYTES_SHORT);
      if (Math.min(store.historicBytes, store.stats().historyBytes) > HISTORIC_BYTES_MAX) continue;
      cache.sweep.share = share;
      cache.evictedIndex = Infinity;
      this.#rounds = this.#rounds.then(() => this.#runRound(partition, data, cache));
    }
  }

  #adoptRules(): void {
    const { hosting, topology } = this.#deps;
    this.#rules = topology.map.caches;
    this.isOn = listCacheRanges(this.#rules ?? []).length > 0;
    this.#caches = new WeakMap();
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
    while (victims.length > 0) proposals.push(data.evict(victims.splice(0, EXPIRE_BATCH_KEYS)));
    void Promise.all(proposals).then(() => {
      cache.evictedIndex = proposals.length > 0 ? data.appliedIndex : 0;
    });
  }
}
