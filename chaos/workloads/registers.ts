// The single-key workloads: `register` (reads and writes), `cas-register` (adds compare-and-set by
// revision) and `kv` (adds deletes and all conditions). Each operation is one request.

import { kv, type KvInput, type KvOutput } from "../../checker/mod.ts";
import { pick } from "../base/random.ts";
import type { Random } from "../types.ts";
import { Rotation, type Slot } from "./key_rotation.ts";
import { kvCall, overwrite } from "./kv_calls.ts";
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
/** Number of final reads per active key and node. */
const LAST_ROUNDS = 2;
/** Share of the calls that read a key which was set aside during the last fault. */
const SET_ASIDE_SHARE = 0.1;

class KeyRun implements WorkloadRun {
  readonly model = kv();
  readonly #nodes: WorkloadSettings["nodes"];
  readonly #prefix: string;
  readonly #rotation: Rotation;
  /** Keys that the nemeses have written. */
  readonly #aimed: string[] = [];
  /** Keys that are no longer written, oldest first. */
  readonly #setAside: string[] = [];
  /** Number of writes in flight, by key. An odd key is only read while it has one. */
  readonly #writing = new Map<string, number>();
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
    this.#rotation = new Rotation(settings.keys, Infinity, settings.random);
    this.#random = settings.random;
    this.#choose = choose;
    this.#kindOf = kindOf;
    this.#reportsNew = settings.tellsNew ?? true;
  }

  #nameKey({ number }: Slot): string {
    return `${this.#prefix}${number}`;
  }

  get #activeKeys(): string[] {
    return this.#rotation.slots.map((slot) => this.#nameKey(slot));
  }

  /** The keys that were set aside at the start and the end of the last fault. */
  get #recentKeys(): string[] {
    return this.#setAside.slice(-2 * this.#rotation.slots.length);
  }

  next(): Call {
    if (this.#setAside.length > 0 && this.#random() < SET_ASIDE_SHARE) {
      return this.#read(pick(this.#random, this.#recentKeys));
    }
    const slot = this.#rotation.next();
    const key = this.#nameKey(slot);
    const isBlocked = (this.#writing.get(key) ?? 0) > 0;
    if (slot.number % 2 === 1 && (this.#random() < QUIET || isBlocked)) return this.#read(key);
    const input = this.#choose(
      this.#random(),
      key,
      ++this.#lastValue,
      this.#revisions.get(key),
    );
    if (input.f !== "get") this.#rotation.noteWrite(slot);
    this.#countWrite(input, 1);
    return kvCall(input, { kind: this.#kindOf(input), tellsNew: this.#reportsNew });
  }

  read(): Call {
    return this.#read(pick(this.#random, [...this.#activeKeys, ...this.#recentKeys]));
  }

  setAside(): void {
    this.#setAside.push(...this.#rotation.setAside().map((slot) => this.#nameKey(slot)));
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
    if (outcome.type !== "ok") return;
    const { revision = 0 } = outcome.output as KvOutput;
    if (revision > 0) this.#revisions.set(String(input.key), revision);
  }

  readBack({ input }: Call): Call | undefined {
    const { f, key } = input as unknown as KvInput;
    return f === "get" && this.#random() < ENOUGH ? undefined : this.#read(String(key));
  }

  #read(key: string): Call {
    const input: KvInput = { f: "get", key };
    return kvCall(input, { kind: this.#kindOf(input) });
  }

  after(): readonly Call[] {
    const readEverywhere = (keys: readonly string[]) =>
      this.#nodes().flatMap((_, first) => keys.map((key) => ({ ...this.#read(key), first })));
    return [
      ...Array.from({ length: LAST_ROUNDS }).flatMap(() => readEverywhere(this.#activeKeys)),
      ...readEverywhere(this.#setAside),
      ...this.#aimed.map((key, first) => ({ ...this.#read(key), first })),
    ];
  }

  finalWrites(): readonly Call[] {
    return [...this.#activeKeys, ...this.#setAside, ...this.#aimed].map(overwrite);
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
