// Evicts cache entries through the log when a voter is short of memory (invariant:
// only-caches-are-evicted).
//
// Every replica reports to its leader which entries its clients have read, and which fraction of
// the entries its node needs evicted. The leader chooses that fraction in a round, and proposes it.
// It then ignores the replica's demands until the replica has applied the round, so a slow follower
// cannot empty the cache. The demand also specifies the minimum age of a victim, which orders
// eviction by age across partitions (`eviction_demand.ts`).

import { areSameCacheRules, type CacheRule, listCacheRanges } from "../../../base/cache_rules.ts";
import type { NodeId, PartitionId, Revision } from "../../../base/ids.ts";
import {
  CACHE_ROUND_STEPS_MAX,
  EXPIRE_BATCH_KEYS,
  HISTORY_BYTES_SHORT,
} from "../../../base/limits.ts";
import type { Random } from "../../../platform/ports.ts";
import type { Key } from "../../../store/mod.ts";
import {
  type CacheAges,
  type CacheReport,
  type CacheReportResponse,
  encodeCacheReport,
} from "../../peer/cache_codec.ts";
import { decodeJsonResponse, tryDecode } from "../../peer/peer_codec.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import { TimeSlices } from "../../api/time_slices.ts";
import type { DataPartition } from "../../serving/data_partition.ts";
import type { MemoryGuard } from "../../pressure/memory_guard.ts";
import { EvictionDemand } from "../../hosting/cache/eviction_demand.ts";
import { LruSweep } from "../../hosting/cache/lru_sweep.ts";

/** Interval between reports, unless eviction is in progress. */
const TELL_INTERVAL_MS = 250;
/** Number of ticks without a prospect of eviction after which a full node rejects writes. */
const FRUITLESS_TICKS_MAX = 60;
/** Number of keys per tick that the survey of all replicas visits. */
const SURVEY_KEYS = 500;
/** Number of victims after which a round ends, which bounds the entries that it proposes. */
const ROUND_KEYS_MAX = 8_000;
/** Memory of the watch history above which trimming it comes before eviction. */
const HISTORIC_BYTES_MAX = 4 * HISTORY_BYTES_SHORT;
/**
 * Fraction of a small partition's size to which its history is trimmed. It holds evicted values.
 */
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
  /** The ages of the entries at a monotonic time. A round with victims outdates them. */
  ages?: { readonly agesMs: readonly number[]; readonly atMs: number } | undefined;
}

interface HostedCache {
  readonly partition: PartitionId;
  readonly data: DataPartition;
  readonly cache: Cache;
}

export class CacheEviction {
  readonly #deps: CacheEvictionDeps;
  #rules: readonly CacheRule[] | undefined;
  #caches = new WeakMap<DataPartition, Cache>();
  #demand = new EvictionDemand();
  /** Number of ticks so far, which rotates the replica that the survey starts with. */
  #ticks = 0;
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

  /** Returns the estimated memory of the cache entries in this node's replicas. */
  measureCacheBytes(): number {
    if (!this.isOn()) return 0;
    return this.#listReplicas().reduce((sum, { cache }) => sum + cache.sweep.cacheBytes, 0);
  }

  /** Advances the survey, and sends this node's reports if they are due. Call once per tick. */
  tick(): void {
    const { clock, leaders, memory } = this.#deps;
    if (!this.isOn()) return;
    const replicas = this.#listReplicas();
    this.#survey(replicas.map(({ cache }) => cache));
    const budget = memory.cacheBudget;
    this.#fruitlessTicks = budget.excessShare === 0 || this.#hasProspect(replicas)
      ? 0
      : this.#fruitlessTicks + 1;
    budget.isExhausted = this.#fruitlessTicks >= FRUITLESS_TICKS_MAX;
    const isDue = clock.monotonicMs() >= this.#nextTellMs;
    if (isDue) this.#nextTellMs = clock.monotonicMs() + TELL_INTERVAL_MS;
    else if (budget.excessShare === 0 || !budget.canMakeRoom) return;
    const led = replicas.filter(({ partition }) => leaders.leaderOf(partition) !== undefined);
    const partitions = led.map(({ partition }) => partition);
    const demand = budget.excessShare === 0
      ? { share: 0, ageMsMin: 0 }
      : this.#demand.compute(partitions, budget.excessShare, clock.monotonicMs());
    const reports = new Map<NodeId, CacheReport>();
    for (const { partition, data, cache } of led) {
      const leader = leaders.leaderOf(partition)!;
      const hashes = cache.sweep.reads.takeUnsent();
      if (demand.share === 0 && hashes.length === 0) continue;
      if (!reports.has(leader)) reports.set(leader, { ...demand, replicas: [] });
      reports.get(leader)!.replicas.push({ partition, appliedIndex: data.appliedIndex, hashes });
    }
    for (const [to, report] of reports) void this.#send(to, report);
  }

  #listReplicas(): HostedCache[] {
    const { hosting } = this.#deps;
    return Array.from(hosting.stores()).flatMap(([partition]) => {
      const data = hosting.data(partition)?.data;
      return data === undefined ? [] : [{ partition, data, cache: this.#openCache(data) }];
    });
  }

  #survey(caches: readonly Cache[]): void {
    const nowMs = this.#deps.clock.monotonicMs();
    let keysLeft = SURVEY_KEYS;
    for (let i = 0; i < caches.length; i++) {
      const { sweep, evictedIndex } = caches[(this.#ticks + i) % caches.length];
      sweep.times.sample(nowMs);
      const isDue = keysLeft > 0 && evictedIndex < Infinity && sweep.needsSurvey;
      if (isDue) keysLeft -= sweep.survey(keysLeft);
    }
    this.#ticks++;
  }

  /** Sends a report to a leader, which may be this node, and records the ages that it returns. */
  async #send(to: NodeId, report: CacheReport): Promise<void> {
    const { clock, nodeId, transport } = this.#deps;
    let response: CacheReportResponse | undefined;
    if (to === nodeId) response = this.receive(nodeId, report);
    else {
      const result = await transport.request(to, encodeCacheReport(report), TELL_INTERVAL_MS);
      if (result.kind === "responded") {
        response = tryDecode(decodeJsonResponse<CacheReportResponse>, result.body);
      }
    }
    for (const { partition } of report.share > 0 ? report.replicas : []) {
      const ages = response?.ages?.find((one) => one.partition === partition);
      this.#demand.record(partition, ages, clock.monotonicMs());
    }
  }

  /** Handles the report of a member, which may be this node. */
  receive(from: NodeId, { share, ageMsMin, replicas }: CacheReport): CacheReportResponse {
    const { hosting, topology } = this.#deps;
    const ages: CacheAges[] = [];
    for (const { partition, appliedIndex, hashes } of replicas) {
      const data = hosting.data(partition)?.data;
      if (!this.isOn() || !data?.replica.isLeader) continue;
      const cache = this.#openCache(data);
      for (const hash of hashes) cache.sweep.reads.addHash(hash);
      const { store } = data;
      const isVoter = topology.map.partitions[partition].replicas.some((r) => r.nodeId === from);
      if (!(share > 0) || !isVoter || topology.epoch < store.evictionFence) continue;
      const agesMs = this.#listAgesMs(cache);
      ages.push({ partition, cacheBytes: cache.sweep.cacheBytes, agesMs });
      if (appliedIndex < cache.evictedIndex) continue;
      data.trimHistory(Math.min(HISTORY_BYTES_SHORT, Math.ceil(HISTORY_SHARE * store.dataBytes)));
      if (Math.min(store.historicBytes, store.stats().historyBytes) > HISTORIC_BYTES_MAX) continue;
      if (agesMs.length > 0 && agesMs[0] < ageMsMin) continue;
      cache.sweep.beginRound(share, ageMsMin);
      cache.evictedIndex = Infinity;
      this.#rounds = this.#rounds.then(() => this.#runRound(partition, data, cache));
    }
    return { ok: true, ages };
  }

  /** Returns the current ages of a partition's entries. It looks them up once per interval. */
  #listAgesMs(cache: Cache): number[] {
    const nowMs = this.#deps.clock.monotonicMs();
    if (cache.ages === undefined || nowMs - cache.ages.atMs >= TELL_INTERVAL_MS) {
      cache.ages = { agesMs: cache.sweep.listAgesMs(), atMs: nowMs };
    }
    const { agesMs, atMs } = cache.ages;
    return agesMs.map((ageMs) => ageMs + Math.floor(nowMs - atMs));
  }

  /**
   * Returns whether keys were evicted since the last call, or one replica, in turn, holds an entry.
   * Evictions alone would not do: they pause while this node lags or a leader is missing.
   */
  #hasProspect(replicas: readonly HostedCache[]): boolean {
    const { isVoter, memory } = this.#deps;
    if (!isVoter) return false;
    const before = this.#evictedKeys;
    this.#evictedKeys = memory.evictedKeys;
    if (this.#evictedKeys > before) return true;
    const replica = replicas.at(this.#fruitlessTicks % replicas.length);
    return replica?.cache.sweep.hasEntry(EXPIRE_BATCH_KEYS) ?? false;
  }

  #adoptRules(): void {
    const { hosting, topology } = this.#deps;
    const isSame = areSameCacheRules(this.#rules ?? [], topology.map.caches ?? []);
    this.#rules = topology.map.caches;
    if (isSame) return;
    this.#demand = new EvictionDemand();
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
      this.isOn() && this.#caches.get(data) === cache;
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
      cache.ages = undefined;
    });
  }
}
