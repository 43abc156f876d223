// Self-checking workload for the SDK's client-side cache (`kv.copy`). Readers cache all keys while
// a writer issues puts, deletes, range deletions, TTL writes, transactions and collection writes.
//
// The cache must:
// - equal the state produced by each partition's log up to the index of its last poll;
// - include every write acknowledged more than `maxStalenessMs` ago;
// - include everything that its own client has seen.

import type { PartitionId } from "../../../src/base/ids.ts";
import { READABLE_LEVEL } from "../../../src/base/levels.ts";
import { bytesFromLatin1 } from "../../../src/base/bytes.ts";
import type { CallRequest } from "../../../src/client/calls/call.ts";
import type { CallResponse as ClientResponse } from "../../../src/client/calls/retry_policy.ts";
import { decodeError } from "../../../src/client/calls/retry_policy.ts";
import { SeenIndexes } from "../../../src/client/calls/seen_indexes.ts";
import type { Routing } from "../../../src/client/calls/routing.ts";
import { AgeClock } from "../../../src/client/cache/cache_state.ts";
import { CacheRegistry } from "../../../src/client/cache/registry.ts";
import { type CacheDeps, PrefixCache } from "../../../src/client/cache/prefix_cache.ts";
import { SIMULATION_EPOCH_MS } from "../world/clock.ts";
import { PontoonError } from "../../../src/client/error.ts";
import { PAGE_SIZE_BYTES_INITIAL } from "../../../src/client/limits.ts";
import type { Entry } from "../../../src/client/types.ts";
import { EventParser } from "../../../src/client/watches/sse.ts";
import { type RecordView, type Store, StoreMachine } from "../../../src/store/mod.ts";
import type { ClientHost, SessionPositions } from "./clients.ts";
import { type HttpCall, HttpClient } from "./http_client.ts";
import type { GroupFacts } from "../checks/invariants/facts.ts";
import type { SeededRandom } from "../world/random.ts";

const POLL_MS = 40;
const CHECK_INTERVAL_MS = 25;
/** Probability that a poll response is truncated. */
const CUT_CHANCE = 0.1;
const STALE = { consistency: "stale", json: "text" } as const;
const HASH = "application/x-redis-hash+json";

export interface CacheWorkloadHost extends ClientHost {
  readonly sessions: readonly SessionPositions[];
  /** Returns the recorded facts about a partition's log. */
  factsOf(partition: PartitionId): GroupFacts;
}

export class CacheWorkload {
  readonly #host: CacheWorkloadHost;
  readonly #random: SeededRandom;
  readonly #http: HttpClient;
  #isStopped = false;
  busy = 0;

  constructor(host: CacheWorkloadHost) {
    this.#host = host;
    this.#random = host.random.stream("copiers");
    this.#http = new HttpClient(host.scheduler, this.#random, host.options.hangUpChance, host.load);
  }

  start(): void {
    const { cacheClients = 0 } = this.#host.options;
    for (let i = 0; i < cacheClients; i++) {
      const random = this.#random.stream(`${i}`);
      const client = new CacheClient(this.#host, random, i % 2 === 1, () => this.#isStopped);
      this.#begin(() => client.live());
    }
    if (cacheClients > 0) this.#begin(() => this.#runWriter());
  }

  /** Stops the readers and the writer. */
  stop(): void {
    this.#isStopped = true;
  }

  #begin(work: () => Promise<void>): void {
    this.busy++;
    work().catch((error) => this.#host.onViolation(`${error.stack ?? error}`))
      .finally(() => this.busy--);
  }

  /** Sends random writes. Their results are ignored because the logs are the source of truth. */
  async #runWriter(): Promise<void> {
    while (!this.#isStopped) {
      await this.#http.think(this.#random.between(0, 60));
      const node = this.#random.pick(this.#host.nodes.filter(({ retired }) => !retired));
      await this.#http.send(node, this.#anyWrite());
    }
  }

  #anyWrite(): HttpCall {
    const random = this.#random;
    const key = () => `c${random.int(30)}`;
    const call = (method: string, path: string, type = "text/plain", body = ""): HttpCall => ({
      method,
      path,
      headers: { "content-type": type, "content-length": String(body.length) },
      body: method === "DELETE" ? undefined : body,
    });
    const value = `${random.int(1e6)}`;
    switch (random.int(7)) {
      case 0:
        return call("DELETE", `/keys?prefix=c${random.int(3)}`);
      case 1:
        return call("DELETE", `/key/${key()}`);
      case 2:
        return call("PUT", `/key/${key()}?ttl=${random.pick([0.1, 0.5, 2])}`, undefined, value);
      case 3: {
        const then = Array.from({ length: 5 }, () => ({ op: "put", key: key(), value }));
        const own = new Map(then.map((one) => [one.key, one]));
        return call(
          "POST",
          "/txn",
          "application/json",
          JSON.stringify({ then: [...own.values()] }),
        );
      }
      case 4: {
        const items = call("POST", `/key/${key()}/items`, HASH, JSON.stringify({ [value]: "v" }));
        return { ...items, headers: { ...items.headers, "if-none-match": "*" } };
      }
      default:
        return call("PUT", `/key/${key()}`, undefined, value);
    }
  }
}

/** Reference state of a partition, built by replaying its log. */
interface ReferenceState {
  readonly machine: StoreMachine;
  index: number;
}

class CacheClient {
  readonly #host: CacheWorkloadHost;
  readonly #random: SeededRandom;
  readonly #http: HttpClient;
  readonly #keepsReads: boolean;
  readonly #isStopped: () => boolean;
  readonly #truths = new Map<PartitionId, ReferenceState>();
  readonly #keys = new Set<string>();
  /** Maps a key to its partition. The mapping is fixed for the life of the cluster. */
  #partitionOf: (key: string) => PartitionId = () => 0;
  /** Applied index reported by the cache's last poll, by partition. */
  #known = new Map<PartitionId, number>();
  /** Whether the cache serves old contents during a reload, whose poll must then be whole. */
  #isReloading = false;
  /** Timestamped samples of the indexes acknowledged to any client. */
  readonly #acknowledged: { readonly atMs: number; readonly positions: SessionPositions }[] = [];
  /** Indexes that the cache's own client has seen. */
  #seen: SessionPositions = new Map();

  constructor(
    host: CacheWorkloadHost,
    random: SeededRandom,
    keepsReads: boolean,
    isStopped: () => boolean,
  ) {
    this.#host = host;
    this.#random = random;
    this.#http = new HttpClient(host.scheduler, random, host.options.hangUpChance, host.load);
    this.#keepsReads = keepsReads;
    this.#isStopped = isStopped;
  }

  async live(): Promise<void> {
    const { scheduler } = this.#host;
    while (!this.#isStopped()) {
      // Sometimes freeze one clock, as when the machine is suspended or the wall clock is set back.
      const [monotonic, wall] = this.#random.pick([[1, 0], [0, 1], [1, 1]]);
      const ages = new AgeClock(() => monotonic * scheduler.nowMs, () => wall * scheduler.nowMs);
      const parts = this.#parts(ages);
      const copies = new CacheRegistry(ages);
      this.#known = new Map();
      this.#isReloading = false;
      const keep = this.#keepsReads ? "read" : undefined;
      const copy = parts &&
        await PrefixCache.make(parts, "", { intervalMs: POLL_MS, keep }, () => {})
          .catch((error) => {
            if (!(error instanceof PontoonError)) throw error;
          });
      if (parts === undefined || copy === undefined) {
        await this.#http.pause(100);
        continue;
      }
      copies.all.add(copy);
      const endMs = scheduler.nowMs + this.#random.between(500, 3000);
      while (!this.#isStopped() && scheduler.nowMs < endMs) {
        await this.#http.think(this.#random.between(0, 2 * CHECK_INTERVAL_MS));
        if (this.#keepsReads) await this.#readThrough(copies, parts);
        this.#checkKeys(copy);
      }
      await copy.close();
    }
  }

  /** Returns stubs for the SDK components that connect a cache to the cluster. */
  #parts(ages: AgeClock): CacheDeps | undefined {
    const topology = this.#host.nodes.map(({ process }) => process?.running?.node.topology)
      .find((one) => one?.isKnown);
    if (topology === undefined) return undefined;
    this.#partitionOf = (key) => topology.partitionOf(key);
    const routing = { partitionOf: this.#partitionOf, partitions: topology.index.dataPartitions };
    return {
      ages,
      hooks: {
        log: (_level: string, message: string) => this.#isReloading ||= /reloading/.test(message),
      },
      deadlines: { sleep: (ms: number) => this.#http.pause(ms) },
      caller: {
        routing,
        seen: new SeenIndexes(routing as Routing),
        appliedAt: (partition: PartitionId) => this.#seen.get(partition) ?? 0,
        noteAllApplied: () => {},
        partialNodes: new Set(),
        call: (request: CallRequest) =>
          this.#call(request).catch((error) => {
            // A failed scan or poll ends a reload.
            if (request.route !== undefined) this.#isReloading = false;
            throw error;
          }),
      },
    } as unknown as CacheDeps;
  }

  async #call({ target, pageType }: CallRequest): Promise<ClientResponse> {
    const lost = (reason: string) =>
      new PontoonError(reason, { code: "connection", outcome: "none", retryable: true });
    const node = this.#random.pick(this.#host.nodes.filter(({ retired }) => !retired));
    const attempt = await this.#http.send(node, {
      method: "GET",
      path: target,
      // With the short timeout, some polls skip a partition that has no leader.
      headers: {
        "pontoon-timeout-ms": this.#random.pick(["200", "1500"]),
        // A seed that shrinks this limit gets partial polls throughout.
        ...pageType && !this.#isReloading &&
          { accept: `${pageType}; max-bytes=${PAGE_SIZE_BYTES_INITIAL}` },
      },
    });
    const { trace, scheduler } = this.#host;
    const reported = attempt.kind === "decided" ? attempt.response.body : attempt.reason;
    trace.note(scheduler.nowMs, "copier", `${target} ${node.name} -> ${reported.slice(-200)}`);
    if (attempt.kind !== "decided") throw lost(attempt.reason);
    const { status, headers, body } = attempt.response;
    const isPoll = target.startsWith("/watch");
    const text = isPoll && this.#random.chance(CUT_CHANCE)
      ? body.slice(0, this.#random.int(body.length))
      : body;
    const applied = Number(headers.get("pontoon-applied") ?? headers.get("pontoon-applied-at"));
    const response = { status, text, document: undefined, applied, retryAfterMs: 0 };
    if (status !== 200 && status !== 404) {
      throw decodeError({ ...response, document: JSON.parse(body) }, false);
    }
    if (isPoll) this.#noteEnd(text);
    return response;
  }

  #noteEnd(text: string): void {
    const end = new EventParser().push(text).at(-1);
    if (end?.event !== "end") return void (this.#isReloading = false);
    const { applied, partial = {} } = JSON.parse(end.data);
    if (this.#isReloading && Object.keys(applied).length > 0) {
      // The new contents serve only the partitions that this poll has read.
      for (const partition of this.#known.keys()) {
        if (!(partition in applied)) this.#known.delete(partition);
      }
      this.#isReloading = false;
    }
    for (const [id, index] of Object.entries<number>({ ...applied, ...partial })) {
      const partition = Number(id);
      // A cache serves no partition before it has been up to date once.
      if (id in partial && !this.#known.has(partition)) continue;
      const before = this.#known.get(partition) ?? 0;
      if (index < before) {
        this.#host.onViolation(`cache index regressed from ${before} to ${index}`);
      }
      this.#known.set(partition, index);
    }
  }

  /** Reads a key as `kv.get` does: a cache miss is fetched and stored. */
  async #readThrough(copies: CacheRegistry, deps: CacheDeps): Promise<void> {
    const key = `c${this.#random.int(30)}`;
    const ask = () => deps.caller.call({ target: `/key/${key}?consistency=stale` } as never);
    await copies.get(key, STALE, ask, () => ({ key, value: null, revision: 0 })).catch((error) => {
      if (!(error instanceof PontoonError)) throw error;
    });
  }

  // -----------------------------------------------------------------------------------------
  // checking

  #checkKeys(copy: PrefixCache): void {
    const { scheduler, sessions } = this.#host;
    const positions: SessionPositions = new Map();
    for (const session of sessions) {
      for (const [id, index] of session) {
        positions.set(id, Math.max(index, positions.get(id) ?? 0));
      }
    }
    this.#acknowledged.push({ atMs: scheduler.nowMs, positions });
    const maxStalenessMs = this.#random.pick([undefined, 50, 200, 1000]);
    const due = maxStalenessMs === undefined
      ? undefined
      : this.#acknowledged.findLast(({ atMs }) => atMs <= scheduler.nowMs - maxStalenessMs);
    const isOwn = this.#random.chance(0.3);
    this.#seen = isOwn && sessions.length > 0 ? this.#random.pick(sessions) : new Map();
    for (const [partition, index] of this.#known) this.#advance(partition, index);
    for (const key of this.#keys) {
      const partition = this.#partitionOf(key);
      const index = this.#known.get(partition) ?? 0;
      const found = copy.get(key, { ...STALE, maxStalenessMs });
      const violation = found === undefined
        ? maxStalenessMs === undefined && !isOwn && this.#mustServe(key, partition)
          ? "is missing"
          : undefined
        : index < (due?.positions.get(partition) ?? 0)
        ? `is older than ${maxStalenessMs} ms`
        : index < (this.#seen.get(partition) ?? 0)
        ? "is older than what its client has seen"
        : this.#checkEntry(key, partition, index, found as Entry);
      if (violation === undefined) continue;
      const state = `partition ${partition} at ${index}`;
      const reported = JSON.stringify([found, this.#recordOf(key, partition)]);
      return this.#host.onViolation(`cached key ${key} ${violation}; ${state}: ${reported}`);
    }
    this.#checkList(copy, maxStalenessMs, due?.positions);
  }

  /** Checks a cached list. It spans all partitions, and each must meet the staleness bound. */
  #checkList(copy: PrefixCache, maxStalenessMs: number | undefined, due?: SessionPositions): void {
    const page = copy.list({ prefix: "" }, { ...STALE, maxStalenessMs });
    if (page === undefined) return;
    for (const [partition, index] of due ?? []) {
      if ((this.#known.get(partition) ?? 0) >= index) continue;
      return this.#host.onViolation(
        `cached list of partition ${partition} exceeds its staleness bound`,
      );
    }
    const listed = page.entries.map(({ key }) => String(key));
    const keys = [...this.#truths.keys()].flatMap((partition) =>
      this.#keysOf(partition).filter((key) =>
        listed.includes(key) || !this.#isExpired(key, partition)
      )
    ).sort();
    if (this.#known.size === this.#truths.size && JSON.stringify(keys) === JSON.stringify(listed)) {
      return;
    }
    this.#host.onViolation(`cached list has keys ${listed}, expected ${keys}`);
  }

  /**
   * Returns whether the cache must serve `key`. It may miss keys with a TTL and large collections.
   */
  #mustServe(key: string, partition: PartitionId): boolean {
    if (this.#keepsReads || !this.#known.has(partition)) return false;
    if (this.#truths.get(partition)!.machine.store.isLong(key)) return false;
    const record = this.#recordOf(key, partition);
    return record === undefined || record.expiresAtMs === undefined && record.contentType !== HASH;
  }

  #checkEntry(
    key: string,
    partition: PartitionId,
    index: number,
    { revision, value, ttlMs = Infinity }: Entry,
  ): string | undefined {
    if (ttlMs <= 0) return "is served after its expiry";
    const record = this.#recordOf(key, partition);
    if (revision === 0 && this.#isExpired(key, partition)) return undefined;
    // A key fetched since the last poll may be newer than the poll's index.
    if (this.#keepsReads && revision > index) return undefined;
    if (revision !== (record?.revision ?? 0)) return "has the wrong revision";
    if (record === undefined || record.contentType === HASH) return undefined;
    return typeof value !== "string" || record.value === value ? undefined : "differs";
  }

  /**
   * Returns whether `key` has expired. A cache is filled from lists, which omit expired keys long
   * before the log may record their deletion.
   */
  #isExpired(key: string, partition: PartitionId): boolean {
    const nowMs = SIMULATION_EPOCH_MS + this.#host.scheduler.nowMs;
    return (this.#recordOf(key, partition)?.expiresAtMs ?? Infinity) <= nowMs;
  }

  /**
   * Returns the reference record even if it has expired, since a cache learns of expiry by an
   * event.
   */
  #recordOf(key: string, partition: PartitionId): RecordView | undefined {
    const store = this.#truths.get(partition)?.machine.store;
    const range = { start: key, end: `${key}\0`, reverse: false };
    const record = store?.recordsIn(range as Parameters<Store["recordsIn"]>[0]).next().value;
    return record && (store!.copyForPage(record, false) ?? record.view());
  }

  #keysOf(partition: PartitionId): string[] {
    const { store } = this.#truths.get(partition)!.machine;
    const range = { start: "", end: undefined, reverse: false };
    const records = store.recordsIn(range as Parameters<Store["recordsIn"]>[0]);
    return [...records as IterableIterator<RecordView>].map(({ key }) => key);
  }

  /** Applies the partition's log up to the applied index `index` (invariant: revision-offset). */
  #advance(partition: PartitionId, index: number): void {
    let truth = this.#truths.get(partition);
    if (truth === undefined) {
      truth = { machine: new StoreMachine(READABLE_LEVEL, READABLE_LEVEL), index: 0 };
      this.#truths.set(partition, truth);
    }
    const { entries, committedTerms } = this.#host.factsOf(partition);
    while (truth.index + truth.machine.store.revisionOffset < index) {
      const data = entries.get(++truth.index);
      if (data === undefined) continue;
      const term = committedTerms[truth.index];
      truth.machine.apply(truth.index, term, bytesFromLatin1(data), false);
    }
    for (const key of this.#keysOf(partition)) this.#keys.add(key);
  }
}
