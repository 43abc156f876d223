// Maelstrom's `txn-list-append` and `txn-rw-register` workloads. Multi-key transactions are checked
// for dependency cycles, as in Elle.

import { listViolations } from "../../../checker/transactions/violations.ts";
import {
  checkTransactions,
  type ConsistencyModel,
  type Json,
  type TransactionEvent,
  type TransactionModel,
} from "../../../checker/mod.ts";
import { draw } from "../../base/random.ts";
import { number } from "../../base/numbers.ts";
import { Rotation } from "../../workloads/key_rotation.ts";
import type {
  Call,
  Conclusion,
  RecordedCall,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "../../workloads/types.ts";
import { inputValue, rpcCall } from "../calls.ts";
import { canonicalJson } from "../json.ts";
import { DEFAULTS, type MaelstromOptions } from "../options.ts";

const CHECK_TIMEOUT_MS = 20_000;

type Step = readonly [f: string, key: number, value: Json];

/** Returns whether a response repeats the requested micro-operations, with valid read values. */
function completes(
  requested: readonly Step[],
  reported: Json | undefined,
  model: TransactionModel,
): boolean {
  if (!Array.isArray(reported) || reported.length !== requested.length) return false;
  return requested.every(([f, key, value], i) => {
    const step = reported[i] as Json;
    if (!Array.isArray(step) || step[0] !== f || canonicalJson(step[1]) !== canonicalJson(key)) {
      return false;
    }
    if (f !== "r") return canonicalJson(step[2]) === canonicalJson(value);
    return model === "rw-register" || (step[2] ?? null) === null || Array.isArray(step[2]);
  });
}

class TxnRun implements WorkloadRun {
  readonly #settings: WorkloadSettings;
  readonly #options: MaelstromOptions;
  readonly #model: TransactionModel;
  readonly #keys: Rotation;

  constructor(settings: WorkloadSettings, model: TransactionModel) {
    this.#settings = settings;
    this.#options = settings.maelstrom ?? DEFAULTS;
    this.#model = model;
    this.#keys = new Rotation(settings.keys, this.#options.keyWritesMax, settings.random);
  }

  #step(): Step {
    const place = this.#keys.next();
    if (this.#settings.random() < 0.5) return ["r", place.number, null];
    return [this.#model === "list-append" ? "append" : "w", place.number, ++place.uses];
  }

  #call(steps: readonly Step[]): Call {
    return rpcCall({
      value: steps,
      body: { type: "txn", txn: steps },
      expected: '"txn": the requested operations, with the values of reads filled in',
      read: ({ txn }) => completes(steps, txn, this.#model) ? txn : undefined,
    });
  }

  next(): Call {
    const length = 1 + draw(this.#settings.random, this.#options.txnLengthMax);
    return this.#call(Array.from({ length }, () => this.#step()));
  }

  after(): readonly Call[] {
    return this.#keys.slots.map(({ number }) => this.#call([["r", number, null]]));
  }

  conclude({ calls }: { readonly calls: readonly RecordedCall[] }): Conclusion {
    const events = toEvents(calls);
    const { consistency } = this.#options;
    const violations: Violation[] = [];
    const undecided: string[] = [];
    for (const model of consistency) {
      const verdict = checkTransactions(events, {
        model: this.#model,
        consistency: model,
        timeoutMs: CHECK_TIMEOUT_MS,
        ...(this.#model === "rw-register"
          ? { versionOrders: ["writes-follow-reads"] as const, startsEmpty: true }
          : {}),
      });
      if (verdict.verdict === "illegal") violations.push(...toViolations(verdict, model));
      if (verdict.verdict === "unknown") {
        undecided.push(
          ...verdict.remarks.map(({ text }) => text),
          `the check for ${model} was inconclusive`,
        );
      }
    }
    const count = calls.filter(({ outcome }) => outcome?.type === "ok").length;
    return {
      violations,
      holds: `${number(count)} transactions are ${consistency.join(" and ")}`,
      ...(undecided.length > 0 ? { undecided: undecided[0]! } : {}),
      figures: [],
    };
  }
}

/**
 * Converts calls to checker events. Both events of a call use its invocation position as `index`.
 */
function toEvents(calls: readonly RecordedCall[]): TransactionEvent[] {
  const events = calls.flatMap((one): [at: number, event: TransactionEvent][] => {
    const { process, call, return: returned, outcome } = one;
    const same = { f: "txn", process, index: call };
    const value = inputValue(one);
    const start: [number, TransactionEvent] = [call, { ...same, type: "invoke", value }];
    if (returned === undefined || outcome === undefined) return [start];
    const reported = outcome.type === "ok" ? outcome.output : value;
    return [start, [returned, { ...same, type: outcome.type, value: reported }]];
  });
  return events.sort(([a], [b]) => a - b).map(([, event]) => event);
}

function toViolations(
  verdict: ReturnType<typeof checkTransactions>,
  model: ConsistencyModel,
): Violation[] {
  return listViolations(verdict, (index) => index)
    .map((one) => ({ ...one, isVague: false, message: `not ${model}, ${one.message}` }));
}

export const txnListAppend: WorkloadDefinition = {
  name: "txn-list-append",
  summary: "transactions that read lists and append to them",
  needs: ["messages"],
  kinds: ["txn"],
  start: (settings) => new TxnRun(settings, "list-append"),
};

export const txnRwRegister: WorkloadDefinition = {
  name: "txn-rw-register",
  summary: "transactions that read and write single values",
  needs: ["messages"],
  kinds: ["txn"],
  start: (settings) => new TxnRun(settings, "rw-register"),
};
