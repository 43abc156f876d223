// Pairs invocation and completion events into operations, and validates operations that were
// supplied directly. An event that cannot be paired is an error that reports its line.

import { equalValues } from "../models/values.ts";
import {
  type FailMeaning,
  HistoryError,
  type HistoryEvent,
  type Json,
  type Operation,
  type ProcessId,
} from "./types.ts";

interface OpenOperation {
  process: ProcessId;
  call: number;
  return: number | undefined;
  input: Json;
  output: Json | undefined;
  failed?: boolean;
  applied?: number;
  partition?: string | number;
  line?: number;
  node?: string;
  calledMs?: number;
  returnedMs?: number;
  attempts?: number;
}

/** Jepsen's name for the fault-injection process, whose events are ignored. */
const NEMESIS = "nemesis";

/**
 * Pairs invocations with completions. Call `push` for each event in recorded order, then `end`
 * once.
 */
export class OperationBuilder {
  readonly #fail: FailMeaning;
  readonly #open = new Map<ProcessId, number>();
  readonly #operations: OpenOperation[] = [];
  /** Indexes of failed operations, which had no effect and are dropped. */
  readonly #dropped: number[] = [];
  /** The `f` of the open calls that have another one in their `input`, by process. */
  readonly #aliases = new Map<ProcessId, string>();
  #sequence = 0;
  #isEmpty = true;

  /** Whether no event has been pushed yet. Nemesis events count as events. */
  get isEmpty(): boolean {
    return this.#isEmpty;
  }

  constructor(fail: FailMeaning) {
    this.#fail = fail;
  }

  push(event: HistoryEvent): void {
    const { process, type, line } = event;
    this.#isEmpty = false;
    if (process === NEMESIS) return;
    const sequence = this.#sequence++;
    const open = this.#open.get(process);
    if (type === "invoke") {
      if (open !== undefined) {
        const since = this.#operations[open]!.line;
        throw new HistoryError(
          `process ${process} invokes while its call${
            since ? ` of line ${since}` : ""
          } is still open`,
          line,
        );
      }
      this.#open.set(process, this.#operations.length);
      const operation: OpenOperation = {
        process,
        call: sequence,
        return: undefined,
        input: inputOf(event),
        output: undefined,
      };
      if (event.input !== undefined && event.f !== undefined) this.#aliases.set(process, event.f);
      if (event.partition !== undefined) operation.partition = event.partition;
      if (line !== undefined) operation.line = line;
      if (typeof event.node === "string") operation.node = event.node;
      const calledMs = timeMsOf(event);
      if (calledMs !== undefined) operation.calledMs = calledMs;
      this.#operations.push(operation);
      return;
    }
    if (open === undefined) {
      throw new HistoryError(
        `process ${process} has no open call to complete with "${type}"`,
        line,
      );
    }
    this.#open.delete(process);
    const operation = this.#operations[open]!;
    this.#checkSame(operation, event);
    // Jepsen's fields beside `input` and `output` describe the same call in another model.
    const isAliased = this.#aliases.delete(process) && event.output !== undefined;
    if (typeof event.attempts === "number") operation.attempts = event.attempts;
    if (type === "info") return;
    if (type === "fail" && !(isAliased && event.answered === true)) {
      if (!isFailedComparison(this.#fail, operation.input, event.error)) {
        const failedMs = timeMsOf(event);
        if (failedMs !== undefined) operation.returnedMs = failedMs;
        this.#dropped.push(open);
        return;
      }
      operation.failed = true;
    }
    operation.return = sequence;
    operation.output = event.output !== undefined ? event.output : event.value;
    if (type === "ok" && !isAliased) operation.input = completed(operation.input, event.value);
    const returnedMs = timeMsOf(event);
    if (returnedMs !== undefined) operation.returnedMs = returnedMs;
    if (event.applied !== undefined) operation.applied = event.applied;
    if (event.partition !== undefined) operation.partition = event.partition;
  }

  /** Returns the operations in call order. Calls that are still open have an unknown outcome. */
  end(): Operation[] {
    if (this.#dropped.length === 0) return this.#operations;
    const dropped = new Set(this.#dropped);
    return this.#operations.filter((_, index) => !dropped.has(index));
  }

  /** Returns the failed operations that `end` omits. */
  failed(): Operation[] {
    return this.#dropped.map((index) => this.#operations[index]!);
  }

  #checkSame(operation: OpenOperation, event: HistoryEvent): void {
    const f = this.#aliases.get(event.process) ?? functionOf(operation.input);
    if (event.f !== undefined && f !== undefined && event.f !== f) {
      throw new HistoryError(
        `process ${event.process} completes "${event.f}", but its open call is "${f}"`,
        event.line,
      );
    }
    const { key } = (operation.input ?? {}) as { readonly key?: Json };
    if (event.key !== undefined && key !== undefined && !equalValues(event.key, key)) {
      throw new HistoryError(
        `process ${event.process} completes a call on key ${JSON.stringify(event.key)}, but its ` +
          `open call is on key ${JSON.stringify(key)}`,
        event.line,
      );
    }
  }
}

/**
 * Returns the input, updated with the value from the completion. As in Knossos, a write may
 * complete with the value that was actually stored (for example, a version), and later reads return
 * that value. Acknowledgements such as `true` or "ok" are not treated as values.
 */
function completed(input: Json, value: Json | undefined): Json {
  if (value === undefined || value === null || typeof value === "boolean") return input;
  const f = functionOf(input);
  const { value: called } = input as { readonly value?: Json };
  if (value === called) return input;
  const isValue = f === "write"
    ? typeof value !== "string" || !/^(ok|done|success)$/i.test(value)
    : f === "cas" && Array.isArray(value) && value.length === 2;
  return isValue ? { ...(input as { readonly [name: string]: Json }), value } : input;
}

/**
 * Returns whether a failure shows that the value differed. A call that names an error may never
 * have reached its comparison.
 */
export function isFailedComparison(meaning: FailMeaning, input: unknown, error: unknown): boolean {
  return meaning === "not-equal" && functionOf(input) === "cas" && (error ?? null) === null;
}

function timeMsOf({ timeMs, time }: HistoryEvent): number | undefined {
  if (typeof timeMs === "number") return timeMs;
  return typeof time === "number" ? time / 1e6 : undefined;
}

function inputOf(event: HistoryEvent): Json {
  if (event.input !== undefined) return event.input;
  const input: Record<string, Json> = {};
  if (event.f !== undefined) input.f = event.f;
  if (event.key !== undefined) input.key = event.key;
  if (event.value !== undefined) input.value = event.value;
  return input;
}

function functionOf(input: unknown): string | undefined {
  if (typeof input !== "object" || input === null) return undefined;
  const f = (input as { f?: unknown }).f;
  return typeof f === "string" ? f : undefined;
}

/** Pairs a sequence of events into operations. */
export function operationsFrom(
  events: Iterable<HistoryEvent>,
  options: { readonly fail?: FailMeaning } = {},
): Operation[] {
  const builder = new OperationBuilder(options.fail ?? "did-not-happen");
  for (const event of events) builder.push(event);
  return builder.end();
}

/**
 * Validates operations: positions are finite, no operation returns before its call, and no process
 * has overlapping calls.
 *
 * @throws HistoryError if a check fails.
 */
export function validateOperations(operations: readonly Operation[]): void {
  const lastOf = new Map<ProcessId, Operation>();
  let sorted = true;
  for (let i = 0; i < operations.length; i++) {
    const operation = operations[i]!;
    const end = operation.return;
    if (!Number.isFinite(operation.call)) {
      throw new HistoryError(`operation ${i} has no finite call position`, operation.line);
    }
    if (end !== undefined && end !== null && !(end >= operation.call && end < Infinity)) {
      throw new HistoryError(
        `operation ${i} of process ${operation.process} returns at ${end}, before its call at ${operation.call}`,
        operation.line,
      );
    }
    if (i > 0 && operations[i - 1]!.call > operation.call) sorted = false;
  }
  const inOrder = sorted ? operations : [...operations].sort((a, b) => a.call - b.call);
  for (const operation of inOrder) {
    const before = lastOf.get(operation.process);
    // A process may move on after an unknown outcome, so only completed operations can overlap.
    if (before !== undefined && before.return! > operation.call) {
      throw new HistoryError(
        `process ${operation.process} calls at ${operation.call} while its call at ${before.call} is still open`,
        operation.line,
      );
    }
    if (operation.return !== undefined && operation.return !== null) {
      lastOf.set(operation.process, operation);
    }
  }
}
