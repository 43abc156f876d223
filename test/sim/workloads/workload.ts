// Generates the main workload's operations from a seed's mix, and translates between HTTP messages
// and the checker's inputs and outputs. `clients.ts` sends the requests.

import type { KvInput, KvOutput, TxnInput, TxnOutput } from "../../../checker/mod.ts";
import type { TxnCompare, TxnStep, TxnStepResult } from "../../../checker/mod.ts";
import { ACCOUNTS, type Teller } from "./bank.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimOptions, WorkloadMix } from "../schedule.ts";

/** The history that an operation belongs to, which selects the model that checks it. */
export type HistoryName = "kv" | "txn";

/** One logical call, which may take several attempts. */
export interface PlannedCall {
  readonly history: HistoryName;
  readonly input: KvInput | TxnInput;
  readonly isRead: boolean;
  /** TTL requested by a put or touch. */
  readonly ttlMs: number | undefined;
  readonly method: string;
  /** Path and query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
}

/** An HTTP response with a definite result. */
export interface HttpResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: string;
}

/** Transaction keys. Their hash tag puts them in one partition. */
export const TXN_KEYS = ["{t}a", "{t}b", "{t}c"];
const EXPIRING_KEYS = 2;

export class Workload {
  readonly #random: SeededRandom;
  readonly #options: SimOptions;
  readonly #kinds: readonly (readonly [keyof WorkloadMix, number])[];
  #values = 0;

  constructor(random: SeededRandom, options: SimOptions) {
    this.#random = random;
    this.#options = options;
    this.#kinds = Object.entries(options.mix) as [keyof WorkloadMix, number][];
  }

  /** Generates the next call of a client, given the key revisions that it has seen. */
  draw(revisions: ReadonlyMap<string, number>, teller: Teller): PlannedCall {
    const kind = this.#kind();
    if (kind === "bank") return txnCall(teller.next(this.#random));
    if (kind === "txn") return this.#drawTransactional(revisions);
    if (kind === "ttl") return this.#drawExpiring();
    const key = `k${this.#random.int(this.#options.keys)}`;
    return this.#single("kv", kind, key, revisions);
  }

  /** Returns every key that the workload may write, for the final reads. */
  allKeys(): { readonly history: HistoryName; readonly key: string }[] {
    const keys = Array.from({ length: this.#options.keys }, (_, i) => `k${i}`);
    if (this.#options.mix.ttl > 0) {
      keys.push(...Array.from({ length: this.#expiringKeys }, (_, i) => `x${i}`));
    }
    const all = keys.map((key) => ({ history: "kv" as HistoryName, key }));
    if (this.#options.mix.txn > 0) {
      all.push(...TXN_KEYS.map((key) => ({ history: "txn" as HistoryName, key })));
    }
    if ((this.#options.mix.bank ?? 0) > 0) {
      all.push(...ACCOUNTS.map((key) => ({ history: "txn" as HistoryName, key })));
    }
    return all;
  }

  get #expiringKeys(): number {
    return this.#options.expiringKeys ?? EXPIRING_KEYS;
  }

  #newValue(): string {
    const value = `v${++this.#values}`;
    return value.padEnd(this.#options.valueBytes ?? 0, `-${value}`);
  }

  #kind(): keyof WorkloadMix {
    const total = this.#kinds.reduce((sum, [, weight]) => sum + weight, 0);
    let dice = this.#random.float() * total;
    for (const [kind, weight] of this.#kinds) {
      dice -= weight;
      if (dice < 0) return kind;
    }
    return "get";
  }

  #single(
    history: HistoryName,
    kind: Exclude<keyof WorkloadMix, "txn" | "ttl" | "bank">,
    key: string,
    revisions: ReadonlyMap<string, number>,
  ): PlannedCall {
    if (kind === "get") return readCall(history, key);
    if (kind === "delete") {
      const seen = revisions.get(key);
      if (seen === undefined || this.#random.chance(0.5)) {
        return keyCall(history, { f: "delete", key });
      }
      return keyCall(history, { f: "delete", key, ifMatch: seen });
    }
    const value = this.#newValue();
    if (kind === "put") return keyCall(history, { f: "put", key, value });
    if (kind === "putIfAbsent") return keyCall(history, { f: "put", key, value, ifNoneMatch: "*" });
    return keyCall(history, { f: "cas", key, value, ifMatch: revisions.get(key) ?? 1 });
  }

  #drawExpiring(): PlannedCall {
    const key = `x${this.#random.int(this.#expiringKeys)}`;
    const dice = this.#random.float();
    if (dice < 0.5) return readCall("kv", key);
    const touches = this.#options.touchChance !== undefined &&
      this.#random.chance(this.#options.touchChance);
    const value = this.#newValue();
    if (dice < 0.6) {
      if (touches) return keyCall("kv", { f: "touch", key, ttl: null });
      return keyCall("kv", { f: "put", key, value });
    }
    const { longTtlChance } = this.#options;
    const isLong = longTtlChance !== undefined && this.#random.chance(longTtlChance);
    const ttlMs = isLong ? 600_000 : 200 + this.#random.int(this.#random.chance(0.5) ? 800 : 3000);
    if (touches) return keyCall("kv", { f: "touch", key, ttl: ttlMs }, ttlMs);
    return keyCall("kv", { f: "put", key, value, ttl: ttlMs }, ttlMs);
  }

  #drawTransactional(revisions: ReadonlyMap<string, number>): PlannedCall {
    const random = this.#random;
    const kind = random.pick(["get", "put", "cas", "delete", "txn", "txn", "txn"] as const);
    const key = random.pick(TXN_KEYS);
    if (kind !== "txn") return this.#single("txn", kind, key, revisions);
    const seen = revisions.get(key);
    const compare: TxnCompare = seen !== undefined && random.chance(0.6)
      ? {
        target: "revision",
        key,
        operator: random.pick(["=", "!=", "<"] as const),
        revision: seen,
      }
      : { target: "exists", key, exists: random.chance(0.5) };
    const steps = (count: number) =>
      Array.from({ length: count }, (): TxnStep => {
        const step = random.pick(["get", "put", "put", "delete"] as const);
        const on = random.pick(TXN_KEYS);
        if (step === "put") return { kind: step, key: on, value: this.#newValue() };
        return { kind: step, key: on };
      });
    return txnCall({
      f: "txn",
      if: random.chance(0.7) ? [compare] : [],
      then: steps(1 + random.int(3)),
      else: random.chance(0.5) ? steps(1) : [],
    });
  }
}

function txnCall(input: TxnInput): PlannedCall {
  const body = JSON.stringify({
    if: input.if?.map(compareBody),
    then: input.then?.map(stepBody),
    else: input.else?.map(stepBody),
  });
  return {
    history: "txn",
    input,
    isRead: false,
    ttlMs: undefined,
    method: "POST",
    path: "/txn",
    headers: { "content-type": "application/json", "content-length": String(body.length) },
    body,
  };
}

function compareBody(compare: TxnCompare): unknown {
  if (compare.target === "revision") {
    return { key: compare.key, op: compare.operator, revision: compare.revision };
  }
  return compare.target === "exists" ? { key: compare.key, exists: compare.exists } : compare;
}

function stepBody(step: TxnStep): unknown {
  const { kind, ...rest } = step;
  return { op: kind, ...rest };
}

const METHODS: Readonly<Record<KvInput["f"], string>> = {
  get: "GET",
  put: "PUT",
  cas: "PUT",
  delete: "DELETE",
  touch: "POST",
};

/** Returns a linearizable read of `key`. */
export function readCall(history: HistoryName, key: string): PlannedCall {
  return keyCall(history, { f: "get", key });
}

function keyCall(history: HistoryName, input: KvInput, ttlMs?: number): PlannedCall {
  const headers: Record<string, string> = {};
  if (input.ifMatch !== undefined) headers["if-match"] = `"${input.ifMatch}"`;
  if (input.ifNoneMatch !== undefined) headers["if-none-match"] = "*";
  let body: string | undefined;
  if (input.f === "put" || input.f === "cas") {
    body = String(input.value);
    headers["content-type"] = "text/plain; charset=utf-8";
    headers["content-length"] = String(body.length);
  }
  let suffix = "";
  if (input.f === "touch") {
    suffix = "/ttl";
    body = JSON.stringify({ ttl: ttlMs === undefined ? null : ttlMs / 1000 });
    headers["content-type"] = "application/json";
    headers["content-length"] = String(body.length);
  } else if (ttlMs !== undefined) suffix = `?ttl=${ttlMs / 1000}`;
  return {
    history,
    input,
    isRead: input.f === "get",
    ttlMs,
    method: METHODS[input.f],
    path: `/key/${encodeURIComponent(String(input.key))}${suffix}`,
    headers,
    body,
  };
}

/** An ETag: the revision, plus the format and cluster ID from feature level `ClusterIdSuffixes`. */
const ENTITY_TAG = /^"(\d+)(?:\.json\.[0-9a-f]{8})?"$/;

/** Converts a response to the checker's output, or returns an error string if it is invalid. */
export function parseOutput(
  call: PlannedCall,
  response: HttpResponse,
): KvOutput | TxnOutput | string {
  const { status, headers, body } = response;
  if (call.input.f === "txn") return status === 200 ? txnOutput(body) : `txn: ${status}: ${body}`;
  const allowed = call.isRead ? [200, 404] : [200, 201, 404, 412];
  if (!allowed.includes(status)) return `${call.input.f} returned ${status}: ${body}`;
  if (status === 404) return { status };
  const { revision, value } = JSON.parse(body);
  if (status === 412) return typeof revision === "number" ? { status, revision } : { status };
  const etag = headers.get("etag");
  if (etag !== null && ENTITY_TAG.exec(etag)?.[1] !== String(revision)) {
    return `etag ${etag} and body ${body} differ`;
  }
  return call.isRead ? { status, value, revision } : { status, revision };
}

interface StepResponse {
  readonly op: string;
  readonly revision?: number;
  readonly record?: { readonly value: string } | null;
  readonly created?: boolean;
  readonly deleted?: boolean;
}

function txnOutput(body: string): TxnOutput {
  const { succeeded, revision, results } = JSON.parse(body);
  const stepResult = (step: StepResponse): TxnStepResult => {
    if (step.op === "put") return { created: step.created };
    if (step.op === "delete") return { deleted: step.deleted };
    // A replayed response carries no values.
    if (step.record === undefined) return { revision: step.revision };
    if (step.record === null) return { found: false };
    return { found: true, value: step.record.value, revision: step.revision };
  };
  return { succeeded, revision, results: (results as StepResponse[]).map(stepResult) };
}
