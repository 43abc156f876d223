// The load generator of the theme `overload`. Every request writes separate keys, so the stores
// show afterwards whether its outcome was reported correctly.

import { connect, type ConnectOptions, type Kv, PontoonError } from "../../../../src/client/mod.ts";
import { TestClient } from "../../../redis/client.ts";
import type { Network } from "../../../../src/platform/ports.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import type { LoadKind } from "./theme.ts";
import { times } from "../../../support/arrays.ts";

const SDK_CLIENTS = 3;
/** Size of the pool of plain HTTP. A request that finds it empty is not sent. */
const HTTP_CONNECTIONS = 1500;
const REDIS_CONNECTIONS = 12;
/** A value that takes a replica as long as a hundred small ones. */
const LARGE_VALUE = "v".repeat(32_000);
/** The SDK's `maxInFlight` for such values, so that its limiter holds calls back too. */
const LARGE_IN_FLIGHT_MAX = 16;
/** Interval at which an open loop sends the requests that are due. */
const STEP_MS = 20;

export type Outcome = "ok" | "none" | "unknown";

export interface Sample {
  readonly keys: readonly string[];
  readonly sentMs: number;
  endedMs?: number;
  outcome?: Outcome;
}

export interface Clients {
  readonly names: readonly string[];
  readonly fetch: typeof fetch;
  readonly network: Network;
}

type Send = (keys: readonly string[], turn: number) => Promise<Outcome>;

export function connectSdk({ names, fetch }: Clients, options: ConnectOptions = {}): Promise<Kv> {
  const urls = names.map((name) => `http://${name}:80`);
  return connect(urls, { fetch, fetchMayResend: false, ...options });
}

function toOutcome(call: Promise<unknown>): Promise<Outcome> {
  return call.then(() => "ok", (error) => {
    if (error instanceof PontoonError && error.retryable) return error.outcome;
    throw error;
  });
}

async function createSend(clients: Clients, kind: LoadKind, timeoutMs: number): Promise<Send> {
  const { names, fetch, network } = clients;
  const inParallel = <T>(length: number, make: (i: number) => Promise<T>) =>
    Promise.all(times(length, make));
  if (kind === "http") {
    const init = { method: "PUT", body: "v", headers: { "pontoon-timeout-ms": `${timeoutMs}` } };
    let openCount = 0;
    return async ([key], turn) => {
      if (openCount === HTTP_CONNECTIONS) return "none";
      openCount++;
      const response = await fetch(`http://${names[turn % names.length]}:80/key/${key}`, init);
      const { outcome = "ok" } = await response.json();
      openCount--;
      return outcome;
    };
  }
  if (kind === "redis") {
    const connections = await inParallel(
      REDIS_CONNECTIONS,
      async (i) => new TestClient(await network.dial(`${names[i % names.length]}:90`, 1000)),
    );
    return async ([key], turn) =>
      `${await connections[turn % connections.length].call("SET", key, "v")}` === "OK"
        ? "ok"
        : "unknown";
  }
  const isLarge = kind === "large-put";
  const options = { timeoutMs, ...isLarge && { maxInFlight: LARGE_IN_FLIGHT_MAX } };
  const kvs = await inParallel(SDK_CLIENTS, () => connectSdk(clients, options));
  return (keys, turn) => {
    const kv = kvs[turn % kvs.length];
    const then = keys.map((key) => ({ op: "put", key, value: "v" } as const));
    return toOutcome(
      kind === "txn" ? kv.txn({ then }) : kv.set(keys[0], isLarge ? LARGE_VALUE : "v"),
    );
  };
}

export class Load {
  readonly samples: Sample[] = [];
  /** The prefix of the keys. A hash tag puts them into one partition. */
  prefix = "";
  readonly #send: Send;
  readonly #keyCount: number;
  readonly #pending = new Set<Promise<unknown>>();

  private constructor(send: Send, keyCount: number) {
    this.#send = send;
    this.#keyCount = keyCount;
  }

  static async connect(clients: Clients, kind: LoadKind, timeoutMs: number): Promise<Load> {
    return new Load(await createSend(clients, kind, timeoutMs), kind === "txn" ? 3 : 1);
  }

  #sendOne(): Promise<void> {
    const turn = this.samples.length;
    const keys = Array.from({ length: this.#keyCount }, (_, i) => `${this.prefix}k${turn}-${i}`);
    const sample: Sample = { keys, sentMs: performance.now() };
    this.samples.push(sample);
    const ended: Promise<void> = this.#send(keys, turn).then((outcome) => {
      Object.assign(sample, { outcome, endedMs: performance.now() });
      this.#pending.delete(ended);
    });
    this.#pending.add(ended);
    return ended;
  }

  /** Keeps `count` requests in flight for `durationMs`, and waits for the last ones. */
  async runClosedLoop(count: number, durationMs: number): Promise<void> {
    const endMs = performance.now() + durationMs;
    await Promise.all(Array.from({ length: count }, async () => {
      while (performance.now() < endMs) await this.#sendOne();
    }));
  }

  /** Sends `rate` requests per second for `durationMs`, whatever happens to them. */
  async runOpenLoop(rate: number, durationMs: number): Promise<void> {
    for (let [elapsedMs, sent] = [0, 0]; elapsedMs < durationMs; elapsedMs += STEP_MS) {
      for (; sent < rate * (elapsedMs + STEP_MS) / 1000; sent++) this.#sendOne();
      await sleep(STEP_MS);
    }
  }

  /** Waits until every request has finished. */
  drain(): Promise<unknown> {
    return Promise.all(this.#pending);
  }

  /** Returns the successes per second from `sinceMs` until now. */
  measureGoodput(sinceMs: number): number {
    const succeeded = this.samples
      .filter(({ outcome, endedMs = 0 }) => outcome === "ok" && endedMs >= sinceMs);
    return 1000 * succeeded.length / (performance.now() - sinceMs);
  }
}
