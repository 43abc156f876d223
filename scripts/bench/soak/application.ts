// The soak run's application: its parts, and the open-loop arrivals that it divides among them.

import type { Kv } from "../../../src/client/mod.ts";
import { seededRandom } from "../../support/seeded_random.ts";
import { OpenLoop } from "../support/open_loop.ts";
import { createText, type Part, type PartContext, type StartPart } from "./part.ts";
import * as redis from "./redis_parts.ts";
import { tryFetchMetrics } from "./sampler.ts";
import * as sdk from "./sdk_parts.ts";
import type { Site } from "./site.ts";

/** One arrival. Its times count from the start of the load. */
export interface Arrival {
  readonly part: string;
  readonly dueMs: number;
  readonly latencyMs: number;
  /** The message of the error that the user saw, if any. */
  readonly error: string | undefined;
}

export interface ApplicationOptions {
  readonly site: Site;
  readonly connect: PartContext["connect"];
  readonly backlog: number;
  /** The share of the nodes' memory limit that is in use before the first arrival. */
  readonly fill: number;
  /** Further parts, which start once the cluster is filled. */
  readonly moreParts?: readonly StartPart[];
}

/** Time after which a user gives up. Some libraries would retry indefinitely. */
const PATIENCE_MS = 30_000;
/** The share of the initial fill that belongs to the page cache. */
const CACHE_SHARE = 0.2;
const CHECK_MS_MAX = 300_000;

/** Rejects if `work` has not settled in time. The work itself continues. */
async function within<T>(timeoutMs: number, work: T | Promise<T>): Promise<T> {
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => late.reject(new Error(`no response in ${timeoutMs} ms`)),
    timeoutMs,
  );
  return await Promise.race([work, late.promise]).finally(() => clearTimeout(timer));
}

/** Returns the share of its memory limit that the fullest node uses. */
async function measureFill({ nodes }: Site): Promise<number> {
  const metrics = await Promise.all(nodes.map(tryFetchMetrics));
  return Math.max(0, ...metrics.map(({ memory_fill_ratio }) => memory_fill_ratio || 0));
}

export class Application implements AsyncDisposable {
  readonly arrivals: Arrival[] = [];
  readonly #resources = new AsyncDisposableStack();
  readonly #random = seededRandom(1);
  /** Chooses the part of each arrival. Nothing else draws from it, so all runs get the same mix. */
  readonly #mix = seededRandom(2);
  #parts: Part[] = [];
  #startedMs = NaN;

  /** Connects all parts, and fills the cluster with documents and pages. */
  async prepare(options: ApplicationOptions): Promise<void> {
    const { site, site: { entrance }, connect, backlog, fill, moreParts = [] } = options;
    const kv = this.#resources.use(await connect(`http://127.0.0.1:${entrance.http}`));
    const resources = this.#resources;
    const context: PartContext = {
      entrance,
      connect,
      kv,
      random: this.#random,
      resources,
      backlog,
    };
    await kv.admin.setCache(redis.PAGE_PREFIX, "allkeys-lru");
    const hasDocuments = async () => await measureFill(site) >= fill * (1 - CACHE_SHARE);
    this.#parts = [
      await within(CHECK_MS_MAX, redis.startJobs(context)),
      await redis.startSessions(context),
      redis.startPageCache(context),
      redis.startRateLimiter(context),
      redis.startRedisVisitors(context),
      await sdk.startTransfers(context),
      await sdk.startLocks(context),
      sdk.startQueue(context),
      await sdk.startDocuments(context, hasDocuments),
      await sdk.startWatch(context),
      await sdk.startDenoKv(context),
      sdk.startSdkVisitors(context),
    ];
    // A cache that evicts before the fill is reached ends this too.
    for (let batch = 0, reached = 0, stalls = 0; reached < fill && stalls < 20; batch++) {
      const write = (i: number) =>
        kv.set(`${redis.PAGE_PREFIX}old/${batch}/${i}`, createText(65_536));
      await Promise.all(Array.from({ length: 16 }, (_, i) => write(i)));
      const now = await measureFill(site);
      stalls = now > reached ? 0 : stalls + 1;
      reached = Math.max(reached, now);
    }
    for (const start of moreParts) this.#parts.push(await within(CHECK_MS_MAX, start(context)));
  }

  /** Starts the clock of the run, and forgets any earlier arrivals. */
  begin(): void {
    this.arrivals.length = 0;
    this.#startedMs = performance.now();
  }

  /** Returns the time since `begin`. */
  nowMs(): number {
    return performance.now() - this.#startedMs;
  }

  /** Starts arrivals at a fixed rate, in addition to any others. */
  offer(perSecond: number): OpenLoop {
    const firstMs = this.nowMs();
    return new OpenLoop({ perSecond, send: (n) => this.#serve(firstMs + n * 1000 / perSecond) });
  }

  async #serve(dueMs: number): Promise<boolean> {
    let rest = this.#mix() * this.#parts.reduce((sum, { weight }) => sum + weight, 0);
    const part = this.#parts.find(({ weight }) => (rest -= weight) < 0) ?? this.#parts[0];
    const error = await within(PATIENCE_MS, part.serve()).then(() => undefined, String);
    this.arrivals.push({ part: part.name, dueMs, latencyMs: this.nowMs() - dueMs, error });
    return true;
  }

  /** Returns the guarantees that the cluster violates, or that `copy` violates if it is given. */
  async verify(copy?: Kv): Promise<string[]> {
    const broken: string[] = [];
    for (const part of this.#parts) {
      const check = copy === undefined ? part.verify?.() : part.verifyCopy?.(copy);
      if (check === undefined) continue;
      const found = await within(CHECK_MS_MAX, check).catch((error) => [`no check: ${error}`]);
      broken.push(...found.map((text) => `${part.name}: ${text}`));
    }
    return broken;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // A library may wait for a cluster that is gone.
    await within(PATIENCE_MS, this.#resources.disposeAsync()).catch(() => {});
  }
}
