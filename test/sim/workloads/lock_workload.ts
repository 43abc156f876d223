// Self-checking workload for locks, leases, counters and range deletion.
//
// Each client uses private keys plus one shared counter and one shared lock. It retries every
// request with the same idempotency key until it gets a definite result, so it can predict the
// results under any fault.

import { EARLY_EXPIRY_MS_MAX } from "../../../src/base/clock_error.ts";
import { waiterPrefix } from "../../../src/base/lock_keys.ts";
import type { Scheduler } from "../world/clock.ts";
import { countWrongClocks, type Fault } from "../faults/faults.ts";
import { HttpClient, type Load } from "./http_client.ts";
import { type Claim, findConflict } from "../themes/locks/claims.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimOptions } from "../schedule.ts";
import type { SimNode } from "../world/sim_node.ts";
import type { Trace } from "../world/trace.ts";
import type { HttpResponse } from "./workload.ts";

const PAUSE_MS = 60;
const RETRY_MS = 60;
/** Probability that a grant or a renewal is lost on its way, and the longest wait for it. */
const LOSS_CHANCE = 0.15;
const LOSS_MS_MAX = 1500;
/** Bound on the ratio of two clock rates. Each clock can run up to 10% fast or slow. */
const DRIFT = 1.25;
/** Longest time that a response takes to reach its client. */
const TRANSIT_MS_MAX = 1.1;
const LOCK = "shared";
const LINE = `{lock/${LOCK}}/`;
/**
 * Key in the lock's partition, so that a transaction can check the fencing token when writing it.
 */
const GUARDED = `{lock/${LOCK}}guarded`;
const COUNT_PATH = `/key/${encodeURIComponent("{q}count")}`;
const INITIAL = { appended: 0, number: 0, sum: 0 };

export interface LockWorkloadHost {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly trace: Trace;
  readonly nodes: readonly SimNode[];
  readonly options: SimOptions;
  readonly load?: Load;
  onViolation(message: string): void;
}

/** Thrown when the run ends before a request gets a definite result. */
class Stopped extends Error {}

// deno-lint-ignore no-explicit-any -- responses are untyped JSON
type Json = any;

export class LockWorkload {
  readonly #host: LockWorkloadHost;
  readonly #random: SeededRandom;
  readonly #http: HttpClient;
  #isStopped = false;
  #calls = 0;
  busy = 0;
  /**
   * Number of acknowledged increments of the shared counter. `#uncertain` counts the undecided
   * ones.
   */
  #counted = 0;
  #uncertain = 0;
  readonly #sums = new Set<string>();
  readonly #tenantSums = new Set<string>();
  /** Each tenant's latest lease. */
  readonly #tenantLeases = new Map<string, number>();
  readonly #claims: Claim[] = [];
  /** Log index and fencing token of each write guarded by the lock. */
  readonly #guarded: (readonly [applied: number, token: number])[] = [];

  /** Whether several clocks are wrong, which exceeds the fault model. */
  readonly #hasWrongClocks: boolean;

  constructor(host: LockWorkloadHost, faults: readonly Fault[]) {
    this.#hasWrongClocks = countWrongClocks(faults) > 1;
    this.#host = host;
    this.#random = host.random.stream("coordinators");
    this.#http = new HttpClient(host.scheduler, this.#random, host.options.hangUpChance, host.load);
  }

  start(): void {
    for (let id = 0; id < (this.#host.options.coordinators ?? 0); id++) {
      this.#begin(() => this.#runClient(id));
    }
    const { tokens, coordinators } = this.#host.options;
    if (!tokens || !coordinators) return;
    for (const [own, other] of ["ab", "ba"]) this.#begin(() => this.#runTenant(own, other));
  }

  /** Stops new requests and retries. */
  stop(): void {
    this.#isStopped = true;
  }

  #begin(work: () => Promise<void>): void {
    this.busy++;
    work().catch((error) => {
      if (!(error instanceof Stopped)) this.#host.onViolation(`${error}`);
    }).finally(() => this.busy--);
  }

  async #runClient(id: number): Promise<void> {
    const known = { ...INITIAL };
    while (!this.#isStopped) {
      await this.#http.think(this.#random.between(0, 2 * PAUSE_MS));
      switch (this.#random.int(6)) {
        case 0:
          await this.#count();
          break;
        case 1:
        case 2:
          await this.#hold();
          break;
        case 3:
          await this.#lease(`{q}lease${id}`);
          break;
        case 4:
          await this.#clear(`{q}range${id}/`);
          break;
        default:
          await this.#compute(`{q}own${id}`, known);
      }
    }
  }

  /**
   * Runs one of two tenants that use different bearer tokens but the same idempotency keys. Neither
   * may get the other's result or attach a key to the other's lease.
   */
  async #runTenant(token: string, other: string): Promise<void> {
    let calls = 0;
    const post = async (path: string, document: unknown, headers = {}): Promise<Json> => {
      const own = { authorization: `Bearer ${token}`, "idempotency-key": `tenant-${++calls}` };
      const { body } = await this.#request("POST", path, document, { ...own, ...headers });
      return JSON.parse(body);
    };
    const check = (isRight: boolean, what: string, response: unknown) => {
      if (!isRight) throw new Error(`tenant ${token}: ${what}: ${JSON.stringify(response)}`);
    };
    const key = `{t}${token}/list`;
    const items: string[] = [];
    let condition: Record<string, string> = { "if-none-match": "*" };
    while (!this.#isStopped) {
      await this.#http.think(this.#random.between(0, 4 * PAUSE_MS));
      const sum = await post(`/key/${encodeURIComponent("{t}shared/count")}/increment`, {});
      check(
        sum.value !== undefined && !this.#tenantSums.has(sum.value),
        "increment returned a missing or duplicate value",
        sum,
      );
      this.#tenantSums.add(sum.value);

      const put = { op: "put", key: `{t}${token}/leased`, value: "v" };
      const grant = { op: "grant", key: `{t}${token}/`, ttl: 5 };
      const granted = await post("/txn", { then: [grant, { ...put, lease: "new" }] });
      check(granted.succeeded, "failed to grant a lease", granted);
      this.#tenantLeases.set(token, granted.revision);
      const lease = this.#tenantLeases.get(other) ?? 1;
      const attached = await post("/txn", { then: [{ ...put, lease }] });
      check(attached.code === "no-lease", "attached a key to another tenant's lease", attached);

      // Grow a large collection. Comparisons and reads in a transaction must see its JSON value.
      items.push(String(calls));
      const headers = { ...condition, "content-type": "application/x-redis-list+json" };
      const added = await post(`/key/${encodeURIComponent(key)}/items`, items.slice(-1), headers);
      condition = { "if-match": `"${added.revision}"` };
      const value = JSON.stringify(items);
      const read = await post("/txn", {
        if: [{ key, value }],
        then: [{ op: "get", key }, { op: "increment", key: `{t}${token}/reads` }],
      });
      const isShown = read.replayed || JSON.stringify(read.results?.[0]?.record?.value) === value;
      check(read.succeeded && isShown, "transaction did not see the list's JSON value", read);
    }
  }

  /** Retries the request until it gets a definite result. */
  async #request(
    method: string,
    path: string,
    document?: unknown,
    extraHeaders: Record<string, string> = {},
  ): Promise<HttpResponse> {
    const { scheduler, trace } = this.#host;
    const body = document === undefined ? undefined : JSON.stringify(document);
    const key = `coordinator-${++this.#calls}`;
    const headers: Record<string, string> = method === "GET" ? {} : { "idempotency-key": key };
    if (body !== undefined) {
      headers["content-type"] = "application/json";
      headers["content-length"] = String(body.length);
    }
    Object.assign(headers, extraHeaders);
    trace.note(scheduler.nowMs, key, `${method} ${path} ${body ?? ""}`);
    while (!this.#isStopped) {
      const node = this.#random.pick(this.#host.nodes.filter(({ retired }) => !retired));
      const result = await this.#http.send(node, { method, path, headers, body });
      if (path.startsWith("/lock") && this.#random.chance(LOSS_CHANCE)) {
        await this.#http.pause(this.#random.between(0, LOSS_MS_MAX));
      } else if (result.kind === "decided") {
        const { status, body: text } = result.response;
        trace.note(scheduler.nowMs, key, `${node.name} -> ${status} ${text.slice(0, 120)}`);
        return result.response;
      }
      await this.#http.pause(this.#random.between(0, 2 * RETRY_MS));
    }
    throw new Stopped();
  }

  /** Returns the parsed response body. Throws unless the status is 200. */
  async #ok(method: string, path: string, document?: unknown): Promise<Json> {
    const { status, body } = await this.#request(method, path, document);
    if (status !== 200) throw new Error(`${method} ${path} returned ${status}: ${body}`);
    return JSON.parse(body);
  }

  async #count(): Promise<void> {
    this.#uncertain++;
    const { value } = await this.#ok("POST", `${COUNT_PATH}/increment`, {});
    this.#uncertain--;
    this.#counted++;
    if (this.#sums.has(value)) throw new Error(`two increments returned ${value}`);
    this.#sums.add(value);
  }

  /** Returns the least time that a TTL lasts. */
  #shortestMs(ttlMs: number): number {
    return (this.#hasWrongClocks ? ttlMs / DRIFT : ttlMs) - EARLY_EXPIRY_MS_MAX;
  }

  /** Returns the time until which a grant or a renewal that has just arrived may be relied on. */
  #findEndMs({ body }: HttpResponse): number {
    return this.#host.scheduler.nowMs - TRANSIT_MS_MAX + this.#shortestMs(JSON.parse(body).ttlMs);
  }

  /**
   * Acquires the lock and writes under its fencing token, sometimes after pausing past the TTL.
   * Usually releases the lock afterwards.
   */
  async #hold(): Promise<void> {
    const { scheduler } = this.#host;
    const ttlMs = this.#random.pick([500, 1000]);
    const wait = this.#random.pick([0, 0, 0.4]);
    const taken = await this.#request("POST", "/lock", { name: LOCK, ttl: ttlMs / 1000, wait });
    if (taken.status === 409) return;
    if (taken.status !== 200) throw new Error(`/lock: ${taken.status}: ${taken.body}`);
    const { token } = JSON.parse(taken.body);
    const claim = { token, fromMs: scheduler.nowMs, untilMs: this.#findEndMs(taken) };
    this.#claims.push(claim);
    for (let writes = this.#random.int(4); writes > 0; writes--) {
      await this.#http.pause(this.#random.between(0, this.#random.chance(0.2) ? 1500 : 200));
      const guard = { prefix: waiterPrefix(LINE, token), exists: true };
      const put = { op: "put", key: GUARDED, value: String(token) };
      const response = await this.#request("POST", "/txn", { if: [guard], then: [put] });
      if (response.status !== 200) throw new Error(`/txn: ${response.status}: ${response.body}`);
      if (!JSON.parse(response.body).succeeded) break;
      this.#guarded.push([Number(response.headers.get("pontoon-applied")), token]);
      if (this.#random.chance(0.5)) continue;
      const renewed = await this.#request("POST", "/lock/renew", { name: LOCK, token });
      if (renewed.status === 409) break;
      if (renewed.status !== 200) {
        throw new Error(`/lock/renew: ${renewed.status}: ${renewed.body}`);
      }
      claim.untilMs = Math.max(claim.untilMs, this.#findEndMs(renewed));
    }
    if (!this.#random.chance(0.7)) return;
    claim.untilMs = Math.min(claim.untilMs, scheduler.nowMs);
    await this.#ok("POST", "/lock/release", { name: LOCK, token });
  }

  /** Checks that two keys attached to one lease expire atomically and not early. */
  async #lease(key: string): Promise<void> {
    const { scheduler } = this.#host;
    const ttlMs = this.#random.pick([300, 900]);
    const keys = [`${key}/a`, `${key}/b`];
    const put = (key: string) => ({ op: "put", key, value: "v", lease: "new" });
    const sentMs = scheduler.nowMs;
    await this.#ok("POST", "/txn", {
      then: [{ op: "grant", key, ttl: ttlMs / 1000 }, ...keys.map(put)],
    });
    await this.#http.pause(this.#random.between(0, 2 * ttlMs));
    const read = { then: keys.map((key) => ({ op: "get", key })) };
    const { results } = await this.#ok("POST", "/txn", read);
    const there = results.map(({ revision }: Json) => revision > 0);
    const ageMs = scheduler.nowMs - sentMs;
    if (there[0] !== there[1]) throw new Error(`only one of a lease's two keys exists: ${there}`);
    if (!there[0] && ageMs < this.#shortestMs(ttlMs)) {
      throw new Error(`a ${ttlMs} ms lease expired after ${ageMs.toFixed(0)} ms`);
    }
  }

  async #clear(prefix: string): Promise<void> {
    const then = Array.from({ length: 1 + this.#random.int(6) }, (_, i) => ({
      op: "put",
      key: `${prefix}${i}`,
      value: "v",
    }));
    await this.#ok("POST", "/txn", { then });
    const query = `prefix=${encodeURIComponent(prefix)}`;
    const { deletedCount } = await this.#ok("DELETE", `/keys?${query}`);
    const { count } = await this.#ok("GET", `/keys?countOnly&${query}`);
    if (count !== 0 || deletedCount !== then.length) {
      throw new Error(
        `range deletion removed ${deletedCount} of ${then.length} keys and left ${count}`,
      );
    }
  }

  /** Runs read-modify-write operations on private keys and checks them against a local model. */
  async #compute(key: string, known: typeof INITIAL): Promise<void> {
    const amount = this.#random.int(9);
    const { results } = await this.#ok("POST", "/txn", {
      then: [
        { op: "append", key: `${key}/text`, value: "x".repeat(amount) },
        { op: "increment", key: `${key}/number`, by: amount, max: 20, beyond: "wrap", min: 0 },
        { op: "sum", key: `${key}/sum`, by: amount },
        { op: "max", key: `${key}/sum`, by: 5 },
        { op: "splice", key: `${key}/text`, offset: 0, value: "y" },
      ],
    });
    const appended = known.appended + amount;
    const sum = known.sum + amount;
    known.appended = Math.max(1, appended);
    known.number = (known.number + amount) % 21;
    known.sum = Math.max(5, sum);
    const expected = [appended, known.number, sum, known.sum, known.appended];
    const found = results.map(({ length, value }: Json) => length ?? value);
    if (found.join() !== expected.join()) {
      throw new Error(`computed ${found.join()} instead of ${expected.join()}`);
    }
  }

  /**
   * Reads the shared counter after the faults have healed, and checks the counter and lock
   * histories.
   */
  conclude(): void {
    if ((this.#host.options.coordinators ?? 0) === 0) return;
    this.#isStopped = false;
    this.#begin(async () => {
      const { status, body } = await this.#request("GET", COUNT_PATH);
      const value = status === 404 ? 0 : Number(JSON.parse(body).value);
      const most = this.#counted + this.#uncertain;
      if (value < this.#counted || value > most) {
        throw new Error(`counter is ${value} after ${this.#counted} to ${most} increments`);
      }
      const violation = this.#findLockViolation();
      if (violation !== undefined) throw new Error(violation);
    });
  }

  #findLockViolation(): string | undefined {
    const conflict = findConflict(this.#claims);
    if (conflict !== undefined) return conflict;
    let highest = 0;
    for (const [applied, token] of this.#guarded.toSorted(([a], [b]) => a - b)) {
      if (token < highest) {
        return `write at index ${applied} used fencing token ${token} after token ${highest}`;
      }
      highest = token;
    }
    return undefined;
  }
}
