// The `txn` workload: random conditional transactions over a small key group, mixed with single-key
// requests. Cycle detection determines the verdict. The linearizability checker, whose model
// evaluates conditions exactly, also runs for up to 5 s.

import type { Json, KvInput, TxnCompare, TxnStep } from "../../checker/mod.ts";
import { draw, pick } from "../base/random.ts";
import type { Random } from "../types.ts";
import { kvCall, overwrite } from "./kv_calls.ts";
import { forGroup, isTagged, keyIn, kvTxnByGroup, txnCall } from "./txn_calls.ts";
import { registerCycles } from "./rw_register_checker.ts";
import { Rotation } from "./key_rotation.ts";
import type {
  Call,
  Outcome,
  RecordedRun,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

const KEYS = 4;
/** Calls after which a group is replaced, so that the linearizability check usually finishes. */
const CALLS_MAX = 60;

function listKeys(group: string): string[] {
  return Array.from({ length: KEYS }, (_, i) => keyIn(group, `k${i}`));
}

function readAll(group: string, persists: boolean): Call {
  const then = listKeys(group).map((key) => ({ kind: "get", key } as const));
  return txnCall("read-all", { f: "txn", group, then }, persists);
}

class TxnRun implements WorkloadRun {
  readonly model = kvTxnByGroup();
  readonly decidedBeside = {
    timeoutMs: 5000,
    holds: "free of dependency cycles",
  };
  readonly #groups: Rotation;
  readonly #random: Random;
  readonly #persists: boolean;
  readonly #revisions = new Map<string, number>();
  readonly #values = new Map<string, number>();
  /**
   * Values have a fixed number of digits, because the store compares bytes and the model numbers.
   */
  #lastValue = 1_000_000;

  constructor({ keys, random, hasIdempotency }: WorkloadSettings) {
    this.#persists = hasIdempotency;
    this.#groups = new Rotation(keys, CALLS_MAX, random);
    this.#random = random;
  }

  #key(group: string): string {
    return keyIn(group, `k${draw(this.#random, KEYS)}`);
  }

  #compare(group: string): TxnCompare {
    const key = this.#key(group);
    const revision = this.#revisions.get(key) ?? 0;
    const operator = pick(this.#random, ["=", "=", "!=", "<", ">"] as const);
    switch (draw(this.#random, isTagged(group) ? 3 : 2)) {
      case 0:
        return { target: "exists", key, exists: this.#random() < 0.7 };
      case 1:
        return { target: "value", key, operator, value: this.#values.get(key) ?? 0 };
      default:
        return { target: "revision", key, operator, revision };
    }
  }

  #step(group: string): TxnStep {
    const key = this.#key(group);
    const dice = this.#random();
    if (dice < 0.4) return { kind: "get", key };
    return dice < 0.85 ? { kind: "put", key, value: ++this.#lastValue } : { kind: "delete", key };
  }

  #steps(group: string, max: number): TxnStep[] {
    return Array.from({ length: 1 + draw(this.#random, max) }, () => this.#step(group));
  }

  next(): Call {
    const place = this.#groups.next();
    place.uses++;
    this.#groups.noteWrite(place);
    const group = `txn${place.number}`;
    const dice = this.#random();
    if (dice < 0.3) return this.#single(group);
    if (dice < 0.45) return readAll(group, false);
    const otherwise = this.#steps(group, 2);
    return txnCall("txn", {
      f: "txn",
      group,
      if: Array.from({ length: draw(this.#random, 3) }, () => this.#compare(group)),
      then: this.#steps(group, 3),
      // The `else` branch of a cross-partition transaction is read-only.
      else: isTagged(group)
        ? otherwise
        : otherwise.map(() => ({ kind: "get", key: this.#key(group) })),
    }, this.#persists && this.#random() < 0.5);
  }

  #single(group: string): Call {
    const key = this.#key(group);
    const value = ++this.#lastValue;
    const dice = this.#random();
    const input: KvInput = dice < 0.5
      ? { f: "get", key }
      : dice < 0.85
      ? { f: "put", key, value }
      : { f: "delete", key };
    const call = kvCall(input, { kind: dice < 0.5 ? "get" : "put" });
    return forGroup(group, { ...call, input: { ...call.input as object, group } });
  }

  saw(call: Call, outcome: Outcome): void {
    if (outcome.type !== "ok") return;
    const { revision, succeeded } = outcome.output as { revision?: number; succeeded?: boolean };
    if (revision === 0) return;
    const { then = [] } = call.input as { then?: readonly TxnStep[] };
    const steps = succeeded ? then.filter(({ kind }) => kind === "put") : [call.input];
    for (const { key, value } of steps as readonly { key?: string; value?: Json }[]) {
      if (key === undefined) continue;
      if (revision !== undefined) this.#revisions.set(key, revision);
      if (typeof value === "number") this.#values.set(key, value);
    }
  }

  readBack({ input }: Call): Call {
    return readAll((input as { readonly group: string }).group, false);
  }

  violations({ calls }: RecordedRun): readonly Violation[] {
    return registerCycles(calls);
  }

  setAside(): void {
    this.#groups.setAside();
  }

  after(): readonly Call[] {
    return Array.from({ length: this.#groups.begun }, (_, i) => readAll(`txn${i}`, true));
  }

  finalWrites(): readonly Call[] {
    return Array.from({ length: this.#groups.begun }, (_, i) => listKeys(`txn${i}`)).flat()
      .map(overwrite);
  }
}

export const txnWorkload: WorkloadDefinition = {
  name: "txn",
  summary: "random transactions and single requests over the keys of a group",
  needs: ["kv", "txn"],
  kinds: ["txn", "read-all", "get", "put"],
  start: (settings) => new TxnRun(settings),
};
