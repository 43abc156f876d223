// Chooses the address through which the proxy reaches home. An address is used only after its map
// has shown that it belongs to the cluster of the copies, or to a cluster that succeeds that one.
// Any failure ends that trust, so a cluster that takes over the address is not followed. Forwarded
// requests use other connections, and so each names its cluster (`cluster_fence.ts`).

import { sleep } from "../../base/sleep.ts";
import { ASKS_FOR_PROXIES } from "../../http/cluster_fence.ts";
import type { Clock } from "../../platform/ports.ts";
import type { EdgeConfig, EdgePlatform } from "../config.ts";
import type { HomeMap } from "../copy/contents.ts";
import { UpstreamPool } from "./upstream_pool.ts";
import { FollowError, SilenceError, toFollowError } from "./problems.ts";

/** Time without a byte after which an address counts as silent. */
const PROBE_SILENCE_MS = 5000;
/** Time after which the next address is tried beside those that have not responded. */
const STAGGER_MS = 1000;

/** Interval at which forwarded requests make the proxy ask whether the last old member is gone. */
const SUPPORT_CHECK_MS = 60_000;

/**
 * An address whose map was checked, with its connections. `home` is an error if the address has
 * refused the proxy's own token.
 */
export interface VerifiedUpstream {
  readonly pool: UpstreamPool;
  readonly home: HomeMap | FollowError;
}

/** The fields of `GET /cluster` that a proxy reads. */
interface ClusterDocument extends Pick<HomeMap, "clusterId" | "routing"> {
  readonly featureLevel?: { readonly level: number };
  readonly cutOff?: true;
  readonly succeeds?: readonly string[];
  readonly edge?: object;
  readonly supportsProxies?: boolean;
}

export class Upstream {
  /** The map that home has shown last. */
  home: HomeMap | undefined;
  /** Callback for an address that has gone silent. */
  onSilence: (url: string) => void = () => {};
  readonly #config: EdgeConfig;
  readonly #platform: EdgePlatform;
  readonly #clock: Clock;
  readonly #listCopiedClusters: () => string[];
  readonly #stopping: AbortSignal;
  #verified: VerifiedUpstream | undefined;
  #search: Promise<VerifiedUpstream> | undefined;
  /** Index of the address with which the next search starts. */
  #first: number;
  /** The error of each address that has failed since home was last reached. */
  readonly #failures = new Map<string, FollowError>();
  readonly #checks = new Map<string, Promise<void>>();
  /** What the last map has said of the members, and when it was requested. */
  #support = { isComplete: false, askedMs: -Infinity };

  /** `listCopiedClusters` returns the IDs of the clusters that the copies are from. */
  constructor(
    config: EdgeConfig,
    platform: EdgePlatform,
    listCopiedClusters: () => string[],
    stopping: AbortSignal,
  ) {
    this.#config = config;
    this.#platform = platform;
    this.#clock = platform.clock;
    this.#listCopiedClusters = listCopiedClusters;
    this.#stopping = stopping;
    // The proxies of a cluster spread over its addresses.
    this.#first = platform.random.int(config.upstreams.length);
    stopping.addEventListener("abort", () => this.#verified?.pool.close());
  }

  /** The most telling error, if every address has failed since home was last reached. */
  get outage(): FollowError | undefined {
    if (this.#failures.size < this.#config.upstreams.length) return undefined;
    const errors = [...this.#failures.values()];
    return errors.find(({ problem }) => problem !== "unreachable") ?? errors[0];
  }

  /** ID of the only cluster that may get the callers' requests, unless no cluster is known yet. */
  get clusterId(): string | undefined {
    return this.home?.clusterId ?? this.#listCopiedClusters().at(0);
  }

  /** The headers with which the proxy identifies itself. */
  get credentials(): Record<string, string> {
    const token = this.#config.upstreamToken?.();
    return token === undefined ? {} : { authorization: `Bearer ${token}` };
  }

  /** The connections of the current upstream, if there is one. */
  get pool(): UpstreamPool | undefined {
    return this.#verified?.pool;
  }

  /** Returns the current upstream, or searches for one. Rejects with `FollowError`. */
  connect(): VerifiedUpstream | Promise<VerifiedUpstream> {
    return this.#verified ??
      (this.#search ??= this.#findUpstream().finally(() => this.#search = undefined));
  }

  /**
   * Returns whether all members echo the cluster's ID, and take a POST for a PUT or a DELETE. Until
   * they do, asks `pool` again now and then.
   */
  findProxySupport(pool: UpstreamPool): boolean {
    const { isComplete, askedMs } = this.#support;
    const nowMs = this.#clock.monotonicMs();
    if (!isComplete && this.home !== undefined && nowMs - askedMs >= SUPPORT_CHECK_MS) {
      this.#support = { isComplete, askedMs: nowMs };
      this.#readMap(pool).catch(() => {});
    }
    return isComplete && this.home !== undefined;
  }

  /** Stops using a pool for new requests. The next search starts at another address. */
  drop(pool: UpstreamPool): void {
    if (this.#verified?.pool !== pool) return;
    this.#verified = undefined;
    this.#first = this.#config.upstreams.indexOf(pool.url) + 1;
    pool.close();
  }

  /** Finds out whether an address that is slow to respond has gone silent. Never rejects. */
  check(pool: UpstreamPool): Promise<void> {
    const { url } = pool;
    const run = async () => {
      const probe = new UpstreamPool(url, this.#platform.httpClient, this.#clock);
      const startedMs = this.#clock.monotonicMs();
      const error = await this.#get(probe, "/health/live").then(() => undefined, toFollowError);
      probe.close();
      this.#checks.delete(url);
      // A line that is busy with a load is not silent.
      if (!(error instanceof SilenceError) || pool.heardMs > startedMs) return;
      if (this.#verified?.pool.url === url) this.drop(this.#verified.pool);
      this.#noteFailure(url, error);
    };
    if (!this.#checks.has(url)) this.#checks.set(url, run());
    return this.#checks.get(url)!;
  }

  /** Tries the addresses in turn, without waiting long for a silent one (Happy Eyeballs). */
  async #findUpstream(): Promise<VerifiedUpstream> {
    const { upstreams } = this.#config;
    const attempts: Promise<VerifiedUpstream>[] = [];
    const found = Promise.withResolvers<void>();
    let verified: VerifiedUpstream | undefined;
    for (let i = 0; i < upstreams.length && verified === undefined; i++) {
      const attempt = this.#probe(upstreams[(this.#first + i) % upstreams.length]).then(
        (reached) => {
          if (verified !== undefined) reached.pool.close();
          found.resolve();
          return verified ??= reached;
        },
      );
      attempts.push(attempt);
      await Promise.race([found.promise, attempt.catch(() => {}), sleep(this.#clock, STAGGER_MS)]);
    }
    const first: VerifiedUpstream = await Promise.any(attempts).catch(({ errors }) =>
      Promise.reject(this.outage ?? errors[0])
    );
    this.#failures.clear();
    if (!(first.home instanceof FollowError)) this.home = first.home;
    return this.#verified = first;
  }

  async #probe(url: string): Promise<VerifiedUpstream> {
    const pool = new UpstreamPool(url, this.#platform.httpClient, this.#clock);
    try {
      return { pool, home: await this.#readMap(pool) };
    } catch (cause) {
      const error = toFollowError(cause);
      // The callers' own tokens may still be valid.
      if (error.problem === "refused") return { pool, home: error };
      pool.close();
      this.#noteFailure(url, error);
      throw error;
    }
  }

  /** Returns the map of an address that the proxy may use. Rejects otherwise. */
  async #readMap(pool: UpstreamPool): Promise<HomeMap> {
    const accept = `application/json${ASKS_FOR_PROXIES}`;
    const document: ClusterDocument = JSON.parse(await this.#get(pool, "/cluster", { accept }));
    const home = this.#accept(pool.url, document);
    const isComplete = document.supportsProxies === true;
    this.#support = { isComplete, askedMs: this.#clock.monotonicMs() };
    return home;
  }

  #get(pool: UpstreamPool, target: string, more: Record<string, string> = {}): Promise<string> {
    const headers = { ...this.credentials, ...more };
    return pool.get({ target, headers, silenceMsMax: PROBE_SILENCE_MS, signal: this.#stopping });
  }

  #noteFailure(url: string, error: FollowError): void {
    if (this.#verified === undefined) this.#failures.set(url, error);
    if (error instanceof SilenceError) this.onSilence(url);
  }

  /** Returns the map of an address that the proxy may use. Throws `FollowError`. */
  #accept(url: string, document: ClusterDocument): HomeMap {
    const { clusterId, featureLevel, routing, cutOff, succeeds = [], edge } = document;
    if (!clusterId || !routing?.length || cutOff) {
      throw new FollowError("unreachable", `${url} is starting, or is cut off from its cluster`);
    }
    if (edge !== undefined) {
      throw new FollowError(
        "unreachable",
        `${url} is an edge proxy, and not a node of the cluster`,
      );
    }
    const copied = this.#listCopiedClusters().find((id) =>
      id !== clusterId && !succeeds.includes(id)
    );
    if (copied !== undefined) {
      throw new FollowError(
        "other-cluster",
        `${url} belongs to cluster ${clusterId}, but the copy is of cluster ${copied}`,
      );
    }
    const slots = routing.map(({ partition, slots }) => ({ partition, slots }));
    return { clusterId, level: featureLevel?.level ?? 0, routing: slots };
  }
}
