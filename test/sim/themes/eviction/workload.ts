// Workload on a cache. Clients write new entries, and rewrite and read old ones. Durable keys lie
// within the cache's prefix and on both sides of it. A key's value never changes, so a read must
// find that value, or nothing if the model (`model.ts`) has seen the key's eviction.

import { assert, assertEquals } from "@std/assert";
import { HttpClient } from "../../workloads/http_client.ts";
import type { SeededRandom } from "../../world/random.ts";
import { limit } from "../../reach/recorder.ts";
import type { HttpResponse } from "../../workloads/workload.ts";
import { type EvictionHost, EvictionModel } from "./model.ts";
import type { EvictionOptions } from "./theme.ts";

const PREFIX = "cache/";
const EXCEPTION = "cache/keep/";
const LATE_PREFIX = "late/";
const LATE_KEYS = ["late/a", "late/b"];
/** A cache whose rule is withdrawn. Its keys are durable from the acknowledgement. */
const WITHDRAWN_PREFIX = "withdrawn/";
const WITHDRAWN_PAUSE_MS = 100;
const LEASED_KEY = "cache/leased";
/** A key without a TTL, which is durable under `volatile-lru`. */
const LASTING_KEY = "cache/lasting";
const DURABLE_KEYS = ["cache", "cache.", "cache0", `${EXCEPTION}a`, `${EXCEPTION}b`];
const TTL_SECONDS = 3600;
/** Size of the values outside the numbered entries. */
const SMALL_BYTES = 1024;
/** Number of the newest entries that clients read and rewrite. About half are evicted. */
const RECENT_KEYS = 150;
const PAUSE_MS = 10;
const RETRY_MS = 50;

export class EvictionWorkload {
  readonly model: EvictionModel;
  readonly #host: EvictionHost;
  readonly #options: EvictionOptions;
  readonly #random: SeededRandom;
  readonly #http: HttpClient;
  /** Value of every key that a client has tried to write. */
  readonly #values = new Map<string, string>();
  /** The latest acknowledged revision of each key. */
  readonly #revisions = new Map<string, number>();
  readonly #entries: string[] = [];
  #isStopped = false;
  busy = 0;

  constructor(host: EvictionHost, options: EvictionOptions) {
    this.#host = host;
    this.#options = options;
    this.model = new EvictionModel(host, options);
    this.#random = host.random.stream("eviction");
    this.#http = new HttpClient(host.scheduler, this.#random, 0, host.load);
  }

  /** Starts declaring the cache and writing the keys that are older than all its entries. */
  prepare(): void {
    const { policy } = this.#options;
    if (policy === "allkeys-lru") this.model.cacheKeys.add(LASTING_KEY);
    const others = [...DURABLE_KEYS, ...LATE_KEYS, LASTING_KEY, LEASED_KEY];
    for (const key of others) this.#values.set(key, key.padEnd(SMALL_BYTES, "."));
    this.#begin(async () => {
      await this.#declare(EXCEPTION, "noeviction");
      await this.#declare(PREFIX, policy);
      if (this.#options.withdrawal) await this.#declare(WITHDRAWN_PREFIX, "allkeys-lru");
      await Promise.all(others.map((key) => this.#retry(() => this.#put(key))));
    });
  }

  start(): void {
    this.#begin(async () => {
      await this.#http.pause(this.#options.lateRuleMs);
      const hasRoom = limit("CACHE_RULES_MAX") > 2;
      if (hasRoom) LATE_KEYS.forEach((key) => this.model.cacheKeys.add(key));
      await this.#declare(LATE_PREFIX, "allkeys-lru", hasRoom);
    });
    if (this.#options.withdrawal) this.#startWithdrawal(this.#options.withdrawal);
    for (let i = 0; i < this.#options.writers; i++) {
      this.#begin(async () => {
        while (!this.#isStopped) {
          if (await this.#step() === undefined) await this.#http.pause(RETRY_MS);
          await this.#http.think(this.#random.between(0, 2 * PAUSE_MS));
        }
      });
    }
  }

  /** Keeps writing small keys under a rule, and withdraws that rule on the way. */
  #startWithdrawal({ atMs, policy }: NonNullable<EvictionOptions["withdrawal"]>): void {
    const keys: string[] = [];
    let isWithdrawn = false;
    this.#begin(async () => {
      await this.#http.pause(atMs);
      await this.#declare(WITHDRAWN_PREFIX, policy);
      isWithdrawn = true;
      for (const key of keys) this.model.cacheKeys.delete(key);
    });
    this.#begin(async () => {
      for (; !this.#isStopped; await this.#http.pause(WITHDRAWN_PAUSE_MS)) {
        const key = `${WITHDRAWN_PREFIX}${keys.length}`;
        keys.push(key);
        this.#values.set(key, key);
        if (!isWithdrawn) this.model.cacheKeys.add(key);
        this.#begin(async () => void await this.#put(key));
      }
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Starts reading all keys, which must succeed once the faults have healed. */
  conclude(): void {
    this.model.checkSize();
    const keys = this.#values.keys();
    for (let i = 0; i < 32; i++) {
      this.#begin(async () => {
        for (const key of keys) await this.#retry(() => this.#get(key));
      });
    }
  }

  get keyCount(): number {
    return this.#values.size;
  }

  #begin(work: () => Promise<void>): void {
    this.busy++;
    work().catch((error) => this.#host.onViolation(`${error}`)).finally(() => this.busy--);
  }

  async #retry(request: () => Promise<HttpResponse | undefined>): Promise<HttpResponse> {
    for (;; await this.#http.pause(RETRY_MS)) {
      const response = await request();
      if (response !== undefined) return response;
    }
  }

  async #declare(prefix: string, policy: string | null, isAccepted = true): Promise<void> {
    const { status, body } = await this.#retry(async () => {
      const response = await this.#send("POST", "/cluster/caches", { prefix, policy });
      // A node that has lost its disk does not know the cluster's level yet.
      return response?.body.includes('"feature-level"') ? undefined : response;
    });
    assertEquals(status < 300, isAccepted, `the rule for ${prefix} got ${status}: ${body}`);
  }

  #step(): Promise<HttpResponse | undefined> {
    const random = this.#random;
    const kind = this.#entries.length === 0 ? 0 : random.int(10);
    if (kind < 6) return this.#put(this.#addEntry());
    const recent = random.pick(this.#entries.slice(-RECENT_KEYS));
    if (kind === 6) return this.#put(recent, this.#addEntry());
    return kind === 7 ? this.#put(recent) : this.#get(recent);
  }

  #addEntry(): string {
    const key = `${PREFIX}${this.#entries.length}`;
    this.#entries.push(key);
    this.#values.set(key, key.padEnd(this.#random.int(this.#options.valueBytes), key));
    this.model.cacheKeys.add(key);
    return key;
  }

  /** Writes the keys in one transaction, which locks them if they are in different partitions. */
  async #put(...keys: readonly string[]): Promise<HttpResponse | undefined> {
    const then = keys.flatMap((key): object[] => {
      const put = { op: "put", key, value: this.#values.get(key) };
      if (key === LASTING_KEY) return [put];
      if (key !== LEASED_KEY) return [{ ...put, ttl: TTL_SECONDS }];
      return [{ op: "grant", key, ttl: TTL_SECONDS }, { ...put, lease: "new" }];
    });
    const response = await this.#send("POST", "/txn", { then });
    if (response === undefined) return undefined;
    assertEquals(response.status, 200, response.body);
    const results = JSON.parse(response.body).results.slice(-keys.length);
    keys.forEach((key, i) => {
      assert(results[i].revision > 0, response.body);
      this.#revisions.set(key, Math.max(results[i].revision, this.#revisions.get(key) ?? 0));
    });
    return response;
  }

  async #get(key: string): Promise<HttpResponse | undefined> {
    const revision = this.#revisions.get(key);
    const response = await this.#send("GET", `/key/${encodeURIComponent(key)}`);
    if (response === undefined) return undefined;
    if (response.status !== 404) {
      assert(JSON.parse(response.body).value === this.#values.get(key), `${key} has another value`);
    } else if (revision !== undefined && !this.model.wasEvicted(key, revision)) {
      this.#host.fail("only cache entries are evicted", `revision ${revision} of ${key} is gone`);
    }
    return response;
  }

  /** Sends a request to a random node. Returns undefined if there is no definite result. */
  async #send(method: string, path: string, content?: object): Promise<HttpResponse | undefined> {
    const { nodes, scheduler, trace } = this.#host;
    const body = content && JSON.stringify(content);
    const headers: Record<string, string> = body === undefined
      ? {}
      : { "content-type": "application/json", "content-length": String(body.length) };
    const node = this.#random.pick(nodes.filter(({ retired }) => !retired));
    const attempt = await this.#http.send(node, { method, path, headers, body });
    const outcome = attempt.kind === "decided" ? attempt.response.status : attempt.reason;
    trace.note(scheduler.nowMs, "eviction", `${method} ${path} ${node.name} -> ${outcome}`);
    if (attempt.kind === "decided") return attempt.response;
    if (attempt.body?.includes('"memory-full"')) {
      this.model.checkRejection(`${method} ${path} on ${node.name}: ${attempt.body}`);
    }
    return undefined;
  }
}
