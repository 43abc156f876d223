// The clients of the theme `locks`. Each records from when until when it may rely on its lock.

import { assert } from "@std/assert";
import { EARLY_EXPIRY_MS_MAX } from "../../../../src/base/clock_error.ts";
import { connect, type Kv } from "../../../../src/client/mod.ts";
import type { SeededRandom } from "../../world/random.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import type { Claim } from "./claims.ts";
import { Gateway, GATEWAY_URL } from "./gateway.ts";
import type { LockClientKind, LockOptions } from "./theme.ts";

const NAME = "job";
/** Longest time that `simulatedFetch` takes to deliver a response's header. */
const TRANSIT_MS_MAX = 1.1;
/** Time within which an undisturbed request joins the queue. */
const JOIN_MS_MAX = 150;
const RETRY_MS = 40;

export interface LockStage {
  readonly options: LockOptions;
  readonly random: SeededRandom;
  readonly nodeNames: readonly string[];
  readonly fetch: typeof fetch;
  /** Whether no fault strikes and the gateway behaves, so that nothing may be lost or overtaken. */
  readonly isCalm: boolean;
  note(who: string, what: string): void;
}

export class LockClients {
  /** The claims of the queued lock, and those of the key with a TTL. */
  readonly claims: Claim[] = [];
  readonly ttlClaims: Claim[] = [];
  /** Whether the faults are over. Each client then takes one more turn. */
  isHealed = false;
  readonly #stage: LockStage;
  readonly #gateway: Gateway;
  #requestCount = 0;
  /** Latest time at which one of the holders so far had asked for the lock. */
  #lastAskedMs = -Infinity;
  #hasKept = false;

  constructor(stage: LockStage) {
    const { random, nodeNames, options } = this.#stage = stage;
    const stamping: typeof fetch = async (url, init) => {
      const response = await stage.fetch(url, init);
      const headers = new Headers(response.headers);
      headers.set("sent-ms", `${performance.now() - TRANSIT_MS_MAX}`);
      return new Response(response.body, { status: response.status, headers });
    };
    const gateway = this.#gateway = new Gateway(stamping, () => random.pick(nodeNames));
    gateway.timeoutMs = options.gatewayTimeoutMs;
    gateway.onRequest = (exchange) => {
      if (this.isHealed || !random.chance(options.meddleChance)) return;
      const how = random.pick([502, 504, "reset", "repeat", "repeat"] as const);
      const closeAfterMs = random.pick([0, 5, 300, 5000]);
      setTimeout(() => {
        if (how === "repeat") exchange.repeat(random.pick(nodeNames), closeAfterMs);
        else exchange.cut(how, closeAfterMs);
      }, random.int(random.pick([10, 300])));
    };
  }

  heal(): void {
    this.isHealed = true;
    this.#gateway.timeoutMs = 60_000;
  }

  /** Takes turns until one that began after the faults has succeeded. */
  async run(kind: LockClientKind, who: string): Promise<void> {
    const { random, nodeNames, fetch } = this.#stage;
    let hasVanished = false;
    const send = kind === "sdk" ? fetch : this.#gateway.fetch;
    const urls = kind === "sdk" ? nodeNames.map((name) => `http://${name}:80`) : [GATEWAY_URL];
    const kv = kind.startsWith("sdk") && await connect(urls, {
      fetch: (url, init) =>
        hasVanished ? Promise.reject(new TypeError("offline")) : send(url, init),
      hooks: { log() {} },
    });
    for (let isOver = false; !isOver;) {
      await sleep(random.int(100));
      const isLast = this.isHealed;
      const vanishes = !isLast && random.chance(this.#stage.options.vanishChance);
      const hasHeld = kind === "ttl"
        ? await this.#takeKey(who)
        : kind === "http"
        ? await this.#holdByHttp(who, vanishes)
        : await this.#holdBySdk(kv as Kv, who, vanishes ? (is) => hasVanished = is : undefined);
      isOver = isLast && (hasHeld || kind === "ttl");
    }
    if (kv) await kv.close();
  }

  #begin(who: string, token: number, askedMs: number, untilMs: number): Claim {
    const claim = { token, fromMs: performance.now(), untilMs };
    this.#stage.note(who, `holds ${token}`);
    this.claims.push(claim);
    const isOvertaken = askedMs + JOIN_MS_MAX < this.#lastAskedMs;
    assert(!(this.#stage.isCalm && isOvertaken), `${who} was overtaken without a fault`);
    this.#lastAskedMs = Math.max(this.#lastAskedMs, askedMs);
    return claim;
  }

  /** Returns the time for which to hold the lock. In a calm run, one waiter keeps it for long. */
  #drawHoldMs(askedMs: number): number {
    const { random, isCalm, options } = this.#stage;
    const hasWaited = performance.now() - askedMs > JOIN_MS_MAX;
    if (!isCalm || !hasWaited || this.#hasKept) return random.pick([10, 100, 400, 700]);
    this.#hasKept = true;
    return 4 * options.ttlMs;
  }

  async #holdBySdk(kv: Kv, who: string, setVanished?: (is: boolean) => void): Promise<boolean> {
    const { options: { kind, ttlMs }, isCalm, note } = this.#stage;
    const askedMs = performance.now();
    const lock =
      await (kind === "lock" ? kv.lock(NAME, { ttlMs }) : kv.elect(NAME, who, { ttlMs }));
    const { signal, token } = lock;
    assert(!signal.aborted, `${who} was granted a lock that it had lost`);
    const claim = this.#begin(who, token, askedMs, Infinity);
    const ended = new Promise<void>((resolve) =>
      signal.addEventListener("abort", () => {
        note(who, `gives up ${token}: ${signal.reason.message}`);
        claim.untilMs = performance.now();
        resolve();
      })
    );
    if (setVanished !== undefined) {
      setVanished(true);
      await ended;
      setVanished(false);
      // The client has also lost sight of the nodes, and needs time to find them again.
      await kv.get("any").catch(() => {});
      return true;
    }
    await sleep(this.#drawHoldMs(askedMs));
    assert(!(isCalm && signal.aborted), `${who} lost the lock without a fault: ${signal.reason}`);
    await lock.release();
    return true;
  }

  /** Repeats a request with one idempotency key until a node gives a definite response. */
  async #request(method: string, path: string, document: unknown, more = {}) {
    const key = `request-${++this.#requestCount}`;
    const headers = { "content-type": "application/json", "idempotency-key": key, ...more };
    for (;; await sleep(this.#stage.random.int(2 * RETRY_MS))) {
      const init = { method, headers, body: JSON.stringify(document) };
      const response = await this.#gateway.fetch(GATEWAY_URL + path, init).catch(() => undefined);
      if (response !== undefined && response.status < 500) {
        const sentMs = Number(response.headers.get("sent-ms"));
        return { ...await response.json(), status: response.status, sentMs };
      }
      assert(!this.#stage.isCalm, `${path} failed without a fault: ${await response?.text()}`);
    }
  }

  async #holdByHttp(who: string, vanishes: boolean): Promise<boolean> {
    const { options: { kind, ttlMs }, isCalm, random } = this.#stage;
    const post = (path: string, fields: object) =>
      this.#request("POST", `/${kind}${path}`, { name: NAME, ...fields });
    const findEndMs = ({ sentMs, ttlMs }: { sentMs: number; ttlMs: number }) =>
      sentMs + ttlMs - EARLY_EXPIRY_MS_MAX;
    const askedMs = performance.now();
    const wait = this.isHealed ? 30 : random.pick([0, 0.25, 5]);
    const granted = await post("", { ttl: ttlMs / 1000, wait });
    if (granted.status !== 200) {
      const isExpected = granted.code === "locked" || granted.code === "no-lease" && !isCalm;
      assert(isExpected, `${who} got ${JSON.stringify(granted)}`);
      return false;
    }
    const { token } = granted;
    const claim = this.#begin(who, token, askedMs, findEndMs(granted));
    if (vanishes) return true;
    const endMs = performance.now() + this.#drawHoldMs(askedMs);
    while (performance.now() < endMs) {
      await sleep(Math.min(endMs - performance.now(), ttlMs / 4));
      const renewed = await post("/renew", { token });
      assert(renewed.status === 200 || !isCalm, `${who} lost the lock without a fault`);
      if (renewed.status !== 200) break;
      claim.untilMs = Math.max(claim.untilMs, findEndMs(renewed));
    }
    claim.untilMs = Math.min(claim.untilMs, performance.now());
    await post("/release", { token });
    return true;
  }

  async #takeKey(who: string): Promise<boolean> {
    const { options: { ttlMs }, note } = this.#stage;
    const askedMs = performance.now();
    const path = `/key/${NAME}?ttl=${ttlMs / 1000}`;
    const { status, revision } = await this.#request("PUT", path, who, { "if-none-match": "*" });
    if (status !== 201) return false;
    note(who, `holds the key at ${revision}`);
    const untilMs = askedMs + ttlMs - EARLY_EXPIRY_MS_MAX;
    this.ttlClaims.push({ token: revision, fromMs: performance.now(), untilMs });
    return true;
  }
}
