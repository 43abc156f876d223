// Columnar storage for a transactional history. It receives events in recorded order, pairs
// invocations with completions, and stores every step as integers. It validates only the structure
// of the history.

import { HistoryError, type Json, type ProcessId } from "../history/types.ts";
import { Column } from "./columns.ts";
import type { Step, ToldTransaction, TransactionModel } from "./types.ts";
import { VersionTree } from "./version_tree.ts";

export const OK = 0;
export const INFO = 1;
export const FAIL = 2;
const OUTCOMES = ["ok", "info", "fail"] as const;

export const READ = 0;
export const WRITE = 1;

/**
 * Sentinel value IDs: `NIL` for a key that has not been written, and `UNSEEN` for an unknown read
 * result.
 */
export const NIL = -0x80000000;
export const UNSEEN = -0x7fffffff;

/** Sentinel positions for a missing invocation and a missing completion. */
export const BEFORE_ALL = -1;
export const NEVER = 0x7fffffff;

/** Non-negative integers below this bound are their own value IDs. */
export const INLINE_MAX: number = 2 ** 30;

/**
 * Interns JSON values as integer IDs. Small integers map to themselves, and other values to ~0, ~1,
 * ~2, …
 */
export class ValueNames {
  readonly #texts = new Map<string, number>();
  /** IDs of non-string values, keyed by their JSON. */
  readonly #others = new Map<string, number>();
  readonly #values: Json[] = [];

  numberOf(value: Json): number {
    if (typeof value === "number" && value >= 0 && value < INLINE_MAX && Number.isInteger(value)) {
      return value;
    }
    if (value === null) return NIL;
    return typeof value === "string"
      ? this.#add(this.#texts, value, value)
      : this.#add(this.#others, JSON.stringify(value), value);
  }

  valueOf(number: number): Json {
    if (number >= 0) return number;
    return number === NIL || number === UNSEEN ? null : this.#values[~number]!;
  }

  #add(numbers: Map<string, number>, name: string, value: Json): number {
    let number = numbers.get(name);
    if (number === undefined) {
      number = ~this.#values.length;
      numbers.set(name, number);
      this.#values.push(value);
    }
    return number;
  }
}

/** Steps packed as triples of kind ({@linkcode READ} or {@linkcode WRITE}), key and value. */
export type PackedSteps = Column;

interface OpenCall {
  readonly position: number;
  readonly index: number;
  readonly line: number;
  readonly steps: readonly number[];
}

const NO_STEPS: readonly number[] = [];
/** Maximum number of steps per list in an error message. */
const STEPS_SHOWN_MAX = 8;

export type EventKind = "invoke" | "ok" | "fail" | "info";

/**
 * A transactional history in columns. Invariant: transactions are ordered by completion, and those
 * without one come last. The steps of transaction `t` are in [firstStep[t], firstStep[t + 1]).
 */
export class ColumnarHistory {
  readonly model: TransactionModel;
  readonly names: ValueNames = new ValueNames();
  /** Versions of the lists. For `list-append`, the value of a read is a node of this tree. */
  readonly versions: VersionTree = new VersionTree();

  readonly process: Column = new Column();
  readonly outcome: Column = new Column();
  /** Position of the invocation, or {@linkcode BEFORE_ALL}. */
  readonly call: Column = new Column();
  /** Position of an `ok` completion, otherwise {@linkcode NEVER}. */
  readonly end: Column = new Column();
  readonly index: Column = new Column();
  /** Line in the history file, or 0 if unknown. */
  readonly line: Column = new Column();
  readonly firstStep: Column = new Column();

  readonly stepKind: Column = new Column();
  readonly stepKey: Column = new Column();
  readonly stepValue: Column = new Column();

  readonly #keyNumbers = new Map<number, number>();
  readonly #keyNames = new Column();
  /** Open invocations by process. The value is an array if a process has several. */
  readonly #open = new Map<number, OpenCall | OpenCall[]>();
  #position = 0;

  constructor(model: TransactionModel) {
    this.model = model;
    this.firstStep.push(0);
  }

  get length(): number {
    return this.process.length;
  }

  /** Number of events so far. Their positions are in [0, eventCount). */
  get eventCount(): number {
    return this.#position;
  }

  get keyCount(): number {
    return this.#keyNames.length;
  }

  keyNumberOf(name: number): number {
    let key = this.#keyNumbers.get(name);
    if (key === undefined) {
      key = this.#keyNames.length;
      this.#keyNumbers.set(name, key);
      this.#keyNames.push(name);
      this.versions.addKey();
    }
    return key;
  }

  keyOf(key: number): Json {
    return this.names.valueOf(this.#keyNames.items[key]!);
  }

  /**
   * Adds the next event.
   *
   * @param process Value ID of the process in {@linkcode names}.
   * @param index The event's `index` field, or -1.
   * @param steps The event's steps, or undefined if it has no value.
   */
  push(
    type: EventKind,
    process: number,
    index: number,
    line: number,
    steps: PackedSteps | undefined,
  ): void {
    const position = this.#position++;
    const reported = index < 0 ? position : index;
    if (type === "invoke") {
      const call = {
        position,
        index: reported,
        line,
        steps: steps === undefined ? NO_STEPS : listOf(steps),
      };
      const open = this.#open.get(process);
      if (open === undefined) this.#open.set(process, call);
      else if (Array.isArray(open)) open.push(call);
      else this.#open.set(process, [open, call]);
      return;
    }
    const call = this.#takeCall(process, steps, line);
    const outcome = type === "ok" ? OK : type === "info" ? INFO : FAIL;
    this.#add(process, outcome, call?.position ?? BEFORE_ALL, position, reported, line);
    if (steps !== undefined) this.#addSteps(steps.items, steps.length, outcome);
    // A completion without a value reveals no read results, even if it is `ok`.
    else this.#addSteps(call?.steps ?? NO_STEPS, call?.steps.length ?? 0, INFO);
  }

  /** Adds the invocations that are still open as transactions of unknown outcome. */
  finish(): void {
    for (const [process, open] of this.#open) {
      for (const call of Array.isArray(open) ? open : [open]) {
        this.#add(process, INFO, call.position, NEVER, call.index, call.line);
        this.#addSteps(call.steps, call.steps.length, INFO);
      }
    }
    this.#open.clear();
  }

  /** Returns transaction `t` in the form used by reports. */
  tell(t: number): ToldTransaction {
    const steps: Step[] = [];
    for (let s = this.firstStep.items[t]!; s < this.firstStep.items[t + 1]!; s++) {
      steps.push(this.step(s));
    }
    const line = this.line.items[t]!;
    const call = this.call.items[t]!;
    const end = this.end.items[t]!;
    return {
      id: t,
      process: this.names.valueOf(this.process.items[t]!) as ProcessId | null,
      outcome: OUTCOMES[this.outcome.items[t]!]!,
      index: this.index.items[t]!,
      ...(line === 0 ? {} : { line }),
      call: call === BEFORE_ALL ? null : call,
      end: end === NEVER ? null : end,
      steps,
    };
  }

  /** Decodes step `s`. */
  step(s: number): Step {
    const key = this.keyOf(this.stepKey.items[s]!);
    const value = this.stepValue.items[s]!;
    if (this.stepKind.items[s] === WRITE) {
      return [this.model === "list-append" ? "append" : "w", key, this.names.valueOf(value)];
    }
    if (value === UNSEEN) return ["r", key];
    return ["r", key, this.model === "list-append" ? this.list(value) : this.names.valueOf(value)];
  }

  /** Decodes the elements of a list version. */
  list(version: number): Json[] {
    return [...this.versions.elements(version)].map((value) => this.names.valueOf(value));
  }

  /**
   * Removes and returns the open invocation that matches a completion.
   *
   * @throws HistoryError if the completion's steps differ from those of every open invocation.
   */
  #takeCall(
    process: number,
    steps: PackedSteps | undefined,
    line: number,
  ): OpenCall | undefined {
    const open = this.#open.get(process);
    if (open === undefined) return undefined;
    const calls = Array.isArray(open) ? open : [open];
    // If several invocations are open, choose the oldest one with matching steps.
    const same = steps === undefined ? 0 : calls.findIndex((call) => fits(call.steps, steps));
    const call = calls[same];
    if (call === undefined) {
      const { line: calledIn, steps: called } = calls[0]!;
      throw new HistoryError(
        `a transaction completes with different steps than its invocation${
          calledIn === 0 ? "" : ` in line ${calledIn}`
        }: ${this.#show(steps!.items, steps!.length)} for ${this.#show(called, called.length)}`,
        line === 0 ? undefined : line,
      );
    }
    if (calls.length === 1) this.#open.delete(process);
    else calls.splice(same, 1);
    return call;
  }

  /** Formats steps for an error message, omitting read results. */
  #show(steps: ArrayLike<number>, length: number): string {
    const [read, write] = this.model === "list-append" ? ["r", "append"] : ["r", "w"];
    const shown: Json[] = [];
    for (let i = 0; i < Math.min(length, 3 * STEPS_SHOWN_MAX); i += 3) {
      const key = this.keyOf(steps[i + 1]!);
      shown.push(
        steps[i] === READ ? [read!, key] : [write!, key, this.names.valueOf(steps[i + 2]!)],
      );
    }
    return JSON.stringify(shown) + (length > 3 * STEPS_SHOWN_MAX ? "…" : "");
  }

  #add(
    process: number,
    outcome: number,
    call: number,
    end: number,
    index: number,
    line: number,
  ): void {
    this.process.push(process);
    this.outcome.push(outcome);
    this.call.push(call);
    this.end.push(outcome === OK ? end : NEVER);
    this.index.push(index);
    this.line.push(line);
  }

  #addSteps(steps: ArrayLike<number>, length: number, outcome: number): void {
    const { stepKind, stepKey, stepValue, versions } = this;
    const isList = this.model === "list-append";
    for (const column of [stepKind, stepKey, stepValue]) column.reserve(length / 3);
    let at = stepKind.length;
    for (let i = 0; i < length; i += 3) {
      const kind = steps[i]!;
      let value = steps[i + 2]!;
      if (kind === READ) {
        // In an invocation or an `info` completion, null is a placeholder and not a result.
        const isEmpty = value === NIL || isList && versions.depthOf(value) === 0;
        if (outcome === FAIL || outcome === INFO && isEmpty) value = UNSEEN;
        else if (isList) versions.markRead(value);
      }
      stepKind.items[at] = kind;
      stepKey.items[at] = steps[i + 1]!;
      stepValue.items[at++] = value;
    }
    stepKind.length = stepKey.length = stepValue.length = at;
    this.firstStep.push(this.stepKind.length);
  }
}

/** Copies steps to a plain array, which is much faster to allocate than a short typed array. */
function listOf(steps: PackedSteps): number[] {
  const list: number[] = [];
  for (let i = 0; i < steps.length; i++) list.push(steps.items[i]!);
  return list;
}

/**
 * Returns whether a completion has the invocation's steps, ignoring read results. An invocation
 * without a value matches any completion.
 */
function fits(call: readonly number[], end: PackedSteps): boolean {
  if (call === NO_STEPS) return true;
  if (call.length !== end.length) return false;
  for (let i = 0; i < call.length; i += 3) {
    const kind = call[i];
    if (kind !== end.items[i] || call[i + 1] !== end.items[i + 1]) return false;
    if (kind === WRITE && call[i + 2] !== end.items[i + 2]) return false;
  }
  return true;
}

const FUNCTIONS: Readonly<Record<TransactionModel, Readonly<Record<string, number>>>> = {
  "list-append": { r: READ, read: READ, append: WRITE },
  "rw-register": { r: READ, read: READ, w: WRITE, write: WRITE },
};

/** Returns the kind of the step named `f`, or undefined if the model does not support it. */
export function stepKindOf(model: TransactionModel, f: string): number | undefined {
  const functions = FUNCTIONS[model];
  return Object.hasOwn(functions, f) ? functions[f] : undefined;
}

/** Returns the error for a step that the model does not support. */
export function unknownStep(model: TransactionModel, f: string, line?: number): HistoryError {
  const known = model === "list-append" ? '"append" and "r"' : '"w" and "r"';
  return new HistoryError(
    `${model} supports only the steps ${known}: got ${JSON.stringify(f)}`,
    line,
  );
}
