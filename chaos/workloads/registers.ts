// The single-key workloads: `register` (reads and writes), `cas-register` (adds compare-and-set by
// revision) and `kv` (adds deletes and all conditions). Each operation is one request.

import { kv, type KvInput, type KvOutput } from "../../checker/mod.ts";
import { draw, pick } from "../base/random.ts";
import type { Random } from "../types.ts";
import { kvCall } from "./kv_calls.ts";
import type {
  Call,
  KeyCalls,
  Outcome,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

/**
 * Picks an operation from a random number, a key, a fresh value and the key's last seen revision.
 */
type Choose = (
  dice: number,
  key: string,
  value: number,
  revision: number | undefined,
) => KvInput;

/**
 * Extra probability of a read on odd keys, so that a partial write is seen before it is
 * overwritten.
 */
const QUIET = 0.5;
/** Probability of skipping the follow-up read after a read. Follow-ups matter most after writes. */
const ENOUGH = 0.6;
/** Number of final reads per key and node. */
const LAST_ROUNDS = 2;
/** Maximum number of keys that are replaced in one run. */
const RETIRED_MAX = 10;

class KeyRun implements WorkloadRun {
  readonly model = kv();
  readonly #nodes: WorkloadSettings["nodes"];
  readonly #prefix: string;
  readonly #keys: string[];
  /** Keys that the nemeses have written. */
  readonly #aimed: string[] = [];
  /** Keys that had an outdated read. They are not overwritten, so that final reads can judge them. */
  readonly #retired: string[] = [];
  /** Keys that must be read before they are written again, because a call has failed. */
  readonly #unverified = new Set<string>();
  /** Number of writes in flight, by key. An odd key is only read while it has one. */
  readonly #writing = new Map<string, number>();
  /** For each acknowledged value, the last value that had been drawn by then. */
  readonly #acknowledgedAt = new Map<number, number>();
  /** The highest acknowledged value of each key, now and when each read was created. */
  readonly #highest = new Map<string, number>();
  readonly #highestAtCall = new WeakMap<Call, number>();
  readonly #deleted = new Set<string>();
  readonly #random: Random;
  readonly #choose: Choose;
  readonly #kindOf: (input: KvInput) => string;
  readonly #reportsNew: boolean;
  readonly #revisions = new Map<string, number>();
  #lastValue = 0;

  constructor(
    settings: WorkloadSettings,
    prefix: string,
    choose: Choose,
    kindOf: (input: KvInput) => string,
  ) {
    this.#nodes = settings.nodes;
    this.#prefix = prefix;
    this.#keys = Array.from({ length: settings.keys }, (_, i) => `${prefix}${i}`);
    this.#random = settings.random;
    this.#choose = choose;
    this.#kindOf = kindOf;
    this.#reportsNew = settings.tellsNew ?? true;
  }

  next(): Call {
    const place = draw(this.#random, this.#keys.length);
    const key = this.#keys[place]!;
    const isBlocked = this.#unverified.has(key) || (this.#writing.get(key) ?? 0) > 0;
    if (place % 2 === 1 && (this.#random() < QUIET || isBlocked)) return this.#read(key);
    const input = this.#choose(
      this.#random(),
      key,
      ++this.#lastValue,
      this.#revisions.get(key),
    );
    if (input.f === "delete") this.#deleted.add(key);
    this.#countWrite(input, 1);
    return kvCall(input, { kind: this.#kindOf(input), tellsNew: this.#reportsNew });
  }

  read(): Call {
    return this.#read(pick(this.#random, this.#keys));
  }

  newKey(): KeyCalls {
    const key = `${this.#prefix}-aimed${this.#aimed.length}`;
    this.#aimed.push(key);
    const input: KvInput = { f: "put", key, value: ++this.#lastValue };
    this.#countWrite(input, 1);
    const write = kvCall(input, { kind: this.#kindOf(input), tellsNew: this.#reportsNew });
    return { write, read: () => this.#read(key) };
  }

  #countWrite({ f, key }: KvInput, change: number): void {
    if (f === "get") return;
    this.#writing.set(String(key), (this.#writing.get(String(key)) ?? 0) + change);
  }

  saw(call: Call, outcome: Outcome): void {
    const input = call.input as unknown as KvInput;
    this.#countWrite(input, -1);
    if (outcome.type !== "ok") {
      for (const key of this.#keys) this.#unverified.add(key);
      return;
    }
    const key = String(input.key);
    const { status, revision, value } = outcome.output as KvOutput;
    if (revision !== undefined && revision > 0) this.#revisions.set(key, revision);
    if (input.f === "get") {
      this.#unverified.delete(key);
      const writtenBy = status === 404 && !this.#deleted.has(key)
        ? 0
        : this.#acknowledgedAt.get(value as number) ?? Infinity;
      if (writtenBy < (this.#highestAtCall.get(call) ?? 0)) this.#retire(key);
    } else if (typeof input.value === "number" && status !== 412) {
      this.#acknowledgedAt.set(input.value, this.#lastValue);
      this.#highest.set(key, Math.max(input.value, this.#highest.get(key) ?? 0));
    }
  }

  #retire(key: string): void {
    const place = this.#keys.indexOf(key);
    if (place < 0 || this.#retired.length >= RETIRED_MAX) return;
    this.#keys[place] = `${key.split(".")[0]}.${this.#retired.push(key)}`;
  }

  readBack({ input }: Call): Call | undefined {
    const { f, key } = input as unknown as KvInput;
    return f === "get" && this.#random() < ENOUGH ? undefined : this.#read(String(key));
  }

  #read(key: string): Call {
    const input: KvInput = { f: "get", key };
    const call = kvCall(input, { kind: this.#kindOf(input) });
    this.#highestAtCall.set(call, this.#highest.get(key) ?? 0);
    return call;
  }

  after(): readonly Call[] {
    return Array.from(
      { length: LAST_ROUNDS * this.#nodes().length },
      (_, first) => [...this.#keys, ...this.#retired].map((key) => ({ ...this.#read(key), first })),
    ).flat().concat(this.#aimed.map((key, first) => ({ ...this.#read(key), first })));
  }
}

export const register: WorkloadDefinition = {
  name: "register",
  summary: "reads and blind writes of single keys",
  needs: ["kv"],
  kinds: ["read", "write"],
  start: (settings) =>
    new KeyRun(
      settings,
      "r",
      (dice, key, value) => dice < 0.5 ? { f: "get", key } : { f: "put", key, value },
      ({ f }) => f === "get" ? "read" : "write",
    ),
};

export const casRegister: WorkloadDefinition = {
  name: "cas-register",
  summary: "reads, writes and compare-and-set by revision, on single keys",
  needs: ["kv", "cas"],
  kinds: ["read", "write", "cas"],
  start: (settings) =>
    new KeyRun(
      settings,
      "c",
      (dice, key, value, revision) => {
        if (dice < 0.4) return { f: "get", key };
        if (dice < 0.75 && revision !== undefined) {
          return { f: "cas", key, value, ifMatch: revision };
        }
        return { f: "put", key, value };
      },
      ({ f }) => f === "get" ? "read" : f === "put" ? "write" : f,
    ),
};

export const kvWorkload: WorkloadDefinition = {
  name: "kv",
  summary: "all /key operations: get, put and delete, with every condition",
  needs: ["kv", "conditions"],
  kinds: ["get", "put", "cas", "delete", "create"],
  start: (settings) =>
    new KeyRun(
      settings,
      "k",
      (dice, key, value, revision) => {
        if (dice < 0.35) return { f: "get", key };
        if (dice < 0.5 && revision !== undefined) {
          return { f: "cas", key, value, ifMatch: revision };
        }
        if (dice < 0.65) {
          return dice < 0.55 && revision !== undefined
            ? { f: "delete", key, ifMatch: revision }
            : { f: "delete", key };
        }
        if (dice < 0.8) return { f: "put", key, value, ifNoneMatch: "*" };
        if (dice < 0.85) return { f: "put", key, value, ifMatch: "*" };
        return { f: "put", key, value };
      },
      (input) => input.ifNoneMatch !== undefined ? "create" : input.f,
    ),
};
