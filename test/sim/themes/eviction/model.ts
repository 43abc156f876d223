// The model of eviction (invariant: only-caches-are-evicted). It reads the victims from the applied
// entries, and allows each only if the clients wrote it as a cache entry and a voter was short of
// memory. It shares no code with the product's rules.

import type { Replica } from "../../../../src/replica/replica.ts";
import { decodeEnvelope, StoreMachine } from "../../../../src/store/mod.ts";
import type { Excuses } from "../../workloads/api/excuses.ts";
import type { ClientHost } from "../../workloads/clients.ts";
import { listStores } from "../../world/cluster_state.ts";
import { countWaiver } from "../../checks/tally.ts";
import type { EvictionOptions } from "./theme.ts";

/** Fraction of its limit from which a voter is short of memory. */
const SHORT_SHARE = 0.8;
/** Time within which an undisturbed cluster answers a shortage. */
const SHORTAGE_MS_MAX = 1000;
/** Time for which leaders believe a node that has said that it is full. */
const NEWS_MS = 2000;
/** Fraction of the smallest limit that the data must still fill after the last eviction. */
const KEPT_SHARE_MIN = 0.5;
/** Fraction of its limit that the data of an idle voter may fill. */
const KEPT_SHARE_MAX = 0.9;

export interface EvictionHost extends ClientHost {
  readonly excuses: Excuses;
  fail(invariant: string, message: string): void;
}

export class EvictionModel {
  /** The keys that may be evicted. */
  readonly cacheKeys = new Set<string>();
  readonly #host: EvictionHost;
  readonly #limits: readonly number[];
  /** The latest evicted revision of each key. */
  readonly #evicted = new Map<string, number>();
  #shortageMs = -Infinity;
  /** Last time that a voter was full while its map had no cache. */
  #unawareMs = -Infinity;

  constructor(host: EvictionHost, { memoryMaxBytes }: EvictionOptions) {
    this.#host = host;
    this.#limits = memoryMaxBytes;
  }

  /** Intercepts the entries that a data replica applies. */
  tap({ machine }: Replica): void {
    if (!(machine instanceof StoreMachine)) return;
    const apply = machine.apply.bind(machine);
    machine.apply = (index, term, data, wanted) => {
      if (this.#isShort()) this.#shortageMs = this.#host.scheduler.nowMs;
      const { evictedKeys } = machine.store;
      const result = apply(index, term, data, wanted);
      if (machine.store.evictedKeys === evictedKeys) return result;
      const { command } = decodeEnvelope(data.slice());
      for (const { key, revision } of command.kind === "evict" ? command.victims : []) {
        if (machine.store.metadata(key) === undefined) this.#checkVictim(key, revision);
      }
      return result;
    };
  }

  /** Samples the voters. Must be called after each event. */
  observe(): void {
    for (const [i, limit] of this.#limits.entries()) {
      const rules = this.#host.nodes[i].process?.running?.node.topology.map.caches;
      if (rules?.some(({ policy }) => policy !== "noeviction")) continue;
      if (this.#measure(i, "sizeBytes") >= limit) this.#unawareMs = this.#host.scheduler.nowMs;
    }
  }

  /**
   * Checks a write that was rejected for lack of memory. The durable data is small, so entries can
   * always make room. After a power cut, though, a node may lack the last change of the map until
   * the meta group has a leader, and cannot obey a rule that it does not know.
   */
  checkRejection(detail: string): void {
    const { fail, scheduler } = this.#host;
    if (scheduler.nowMs - this.#unawareMs > NEWS_MS) fail("a cache makes room", detail);
    else countWaiver("a cache rule that a restarted node lacks");
  }

  /** Returns whether a key may be missing although its write at `revision` was acknowledged. */
  wasEvicted(key: string, revision: number): boolean {
    return (this.#evicted.get(key) ?? -1) >= revision;
  }

  /** Checks that eviction has left the idle cluster neither too little data nor too much. */
  checkSize(): void {
    const shares = this.#limits.map((limit, i) =>
      (this.#measure(i, "dataBytes") - this.#measure(i, "coldBytes")) / limit
    );
    const share = Math.max(...shares);
    // A node also gets room when its values move to disk, or its replicas to another node.
    const mayBeEmptier = this.#evicted.size === 0 || this.#isTiered || this.#limits.length > 3;
    if (share > KEPT_SHARE_MAX || share < KEPT_SHARE_MIN && !mayBeEmptier) {
      this.#host.fail("a cache fits its memory", `the data fills ${share} of the fullest node`);
    }
    // Wherever the values have moved since, the cluster still has what the last eviction left.
    const keptShare = this.#measureClusterBytes() / Math.min(...this.#limits);
    if (this.#evicted.size === 0 || keptShare >= KEPT_SHARE_MIN) return;
    this.#host.fail("a cache keeps what fits", `all data is ${keptShare} of the smallest limit`);
  }

  /** Returns the size of the hot and the cold data, counting one replica of each partition. */
  #measureClusterBytes(): number {
    const sizesBytes = new Map<number, number>();
    for (const { process } of this.#host.nodes) {
      for (const [partition, { dataBytes }] of process?.running?.node.hosting.stores() ?? []) {
        sizesBytes.set(partition, Math.max(dataBytes, sizesBytes.get(partition) ?? 0));
      }
    }
    return sizesBytes.values().reduce((sum, sizeBytes) => sum + sizeBytes, 0);
  }

  get #isTiered(): boolean {
    return listStores(this.#host.nodes).some(({ isTiered }) => isTiered);
  }

  #measure(node: number, size: "sizeBytes" | "dataBytes" | "coldBytes"): number {
    return listStores([this.#host.nodes[node]]).reduce((sum, store) => sum + store[size], 0);
  }

  #isShort(): boolean {
    return this.#limits.some((limit, i) => this.#measure(i, "sizeBytes") >= SHORT_SHARE * limit);
  }

  #checkVictim(key: string, revision: number): void {
    // Further replicas repeat the eviction, also long after the shortage.
    if (this.wasEvicted(key, revision)) return;
    this.#evicted.set(key, revision);
    const { excuses, fail, scheduler } = this.#host;
    if (!this.cacheKeys.has(key)) fail("only cache entries are evicted", `${key} was evicted`);
    const agoMs = scheduler.nowMs - this.#shortageMs;
    if (agoMs <= SHORTAGE_MS_MAX || agoMs < Infinity && excuses.waives("a recent shortage")) return;
    fail("an eviction needs a shortage", `${key} was evicted ${agoMs} ms after the last shortage`);
  }
}
