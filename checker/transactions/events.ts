// Builds a `ColumnarHistory` from events or operations that are given as objects.

import { isPosition, numberPositions } from "../history/numbers.ts";
import {
  HistoryError,
  type HistoryEvent,
  isKnown,
  type Json,
  type Operation,
} from "../history/types.ts";
import { Column } from "./columns.ts";
import {
  ColumnarHistory,
  NEVER,
  type PackedSteps,
  stepKindOf,
  unknownStep,
  WRITE,
} from "./columnar_history.ts";
import type { TransactionInput, TransactionModel } from "./types.ts";

const EVENT_TYPES: ReadonlySet<unknown> = new Set(["invoke", "ok", "fail", "info"]);
/** Jepsen's name for the fault-injection process, whose events are ignored. */
const NEMESIS = "nemesis";

/** Function names that Jepsen's long-fork workload uses for transactions. */
const NAMED: ReadonlySet<string> = new Set(["read", "write"]);

function isSteps(value: Json): boolean {
  return Array.isArray(value) && value.length > 0 && value.every(Array.isArray);
}

/** An event with Jepsen's optional `index` field. */
type AnyEvent = HistoryEvent & { readonly index?: number };

/** Builds a record incrementally from events or operations. */
export class RecordBuilder {
  readonly record: ColumnarHistory;
  readonly #operations: Operation[] = [];
  readonly #steps = new Column();
  #hasEvents = false;

  constructor(model: TransactionModel) {
    this.record = new ColumnarHistory(model);
  }

  /**
   * Adds an event or operation.
   *
   * @throws HistoryError if the item is malformed.
   */
  push(item: TransactionInput): void {
    if ("call" in item) {
      for (const name of ["call", "return"] as const) {
        const place = item[name];
        if (place !== undefined && place !== null && !isPosition(place)) {
          throw new HistoryError(
            `"${name}" must be a number: got ${JSON.stringify(place)}`,
            item.line,
          );
        }
      }
      this.#operations.push(item);
    } else {
      this.#hasEvents = true;
      this.#pushEvent(item as AnyEvent);
    }
  }

  /**
   * Completes and returns the record.
   *
   * @throws HistoryError if the history is malformed.
   */
  finish(): ColumnarHistory {
    if (this.#operations.length > 0 && this.#hasEvents) {
      throw new HistoryError(
        "a history must contain either events or complete operations, not both",
      );
    }
    numberPositions(this.#operations);
    for (const event of toEvents(this.#operations)) this.#pushEvent(event);
    this.record.finish();
    return this.record;
  }

  #pushEvent(event: AnyEvent): void {
    const { type, process = null, index, line, input, output } = event;
    if (!EVENT_TYPES.has(type)) {
      throw new HistoryError(
        `"type" must be invoke, ok, fail or info: got ${JSON.stringify(type) ?? "none"}`,
        line,
      );
    }
    const requested = (input ?? {}) as { readonly f?: string; readonly value?: Json };
    const f = event.f ?? requested.f ?? "txn";
    const value = event.value ?? (type === "invoke" ? requested.value : output) ?? null;
    if (process === NEMESIS) return;
    if (f !== "txn" && !(NAMED.has(f) && (value === null || isSteps(value)))) {
      throw new HistoryError(
        `${this.record.model} checks only transactions: "f" must be txn, or read or write with ` +
          `a list of steps: got ${short(f)} with the value ${short(value)}`,
        line,
      );
    }
    if (value !== null) this.#pack(value, line);
    this.record.push(
      type,
      this.record.names.numberOf(process),
      Number.isInteger(index) && index! < NEVER ? index! : -1,
      line ?? 0,
      value === null ? undefined : this.#steps,
    );
  }

  #pack(value: Json, line: number | undefined): void {
    const { record } = this;
    const packed: PackedSteps = this.#steps;
    packed.length = 0;
    if (!Array.isArray(value)) {
      throw new HistoryError(
        `a transaction's value must be a list of steps: got ${short(value)}`,
        line,
      );
    }
    for (const step of value as readonly Json[]) {
      if (!Array.isArray(step) || typeof step[0] !== "string" || step.length < 2) {
        throw new HistoryError(`a step must be [f, key, value]: got ${short(step)}`, line);
      }
      const kind = stepKindOf(record.model, step[0]);
      if (kind === undefined) throw unknownStep(record.model, step[0], line);
      const key = record.keyNumberOf(record.names.numberOf(step[1]));
      packed.push(kind);
      packed.push(key);
      packed.push(this.#packValue(kind, key, step[2] ?? null, line));
    }
  }

  #packValue(kind: number, key: number, value: Json, line: number | undefined): number {
    const { names, versions, model } = this.record;
    if (kind === WRITE || model === "rw-register") return names.numberOf(value);
    let version = versions.root.items[key]!;
    if (value === null) return version;
    if (!Array.isArray(value)) {
      throw new HistoryError(`a list-append read must return a list: got ${short(value)}`, line);
    }
    for (const element of value as readonly Json[]) {
      version = versions.append(version, names.numberOf(element));
    }
    return version;
  }
}

/**
 * Builds the record for a history.
 *
 * @throws HistoryError if the history is malformed.
 */
export function buildRecord(
  history: Iterable<TransactionInput>,
  model: TransactionModel,
): ColumnarHistory {
  const builder = new RecordBuilder(model);
  for (const item of history) builder.push(item);
  return builder.finish();
}

/**
 * Converts operations to sorted events. At equal positions calls come first, which makes them
 * concurrent.
 */
function toEvents(operations: readonly Operation[]): AnyEvent[] {
  const events: { readonly at: number; readonly rank: 0 | 1; readonly event: AnyEvent }[] = [];
  for (const operation of operations) {
    const { process, line, call } = operation;
    const common = { process, ...(line === undefined ? {} : { line }) };
    const input = operation.input as Json;
    events.push({ at: call, rank: 0, event: { ...common, type: "invoke", input } });
    if (!isKnown(operation)) continue;
    const type = operation.failed ? "fail" : "ok";
    const output = operation.output as Json | undefined;
    const event = { ...common, type, ...(output === undefined ? {} : { output }) } as const;
    events.push({ at: operation.return!, rank: 1, event });
  }
  return events.sort((a, b) => a.at - b.at || a.rank - b.rank).map(({ event }) => event);
}

function short(value: Json): string {
  const text = JSON.stringify(value);
  return text.length > 60 ? `${text.slice(0, 60)}…` : text;
}
