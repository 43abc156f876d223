// Types for histories: operations, and the events from which they are built. Real-time order is
// defined only by the order of the recorded events. Wall-clock timestamps are used only for
// display.

/** Any JSON value. Inputs, outputs and register values are JSON and are compared by content. */
export type Json =
  | null
  | boolean
  | number
  | string
  | readonly Json[]
  | { readonly [key: string]: Json };

export type ProcessId = number | string;

/** Identifier of an independent partition of a history. Compared with `===`. */
export type PartitionKey = string | number;

/**
 * One call made by one process.
 *
 * `call` and `return` are positions in the recorded order and may be any finite numbers. An
 * operation precedes another if it returned before the other was called. A call and a return at the
 * same position are concurrent.
 */
export interface Operation<Input = unknown, Output = unknown> {
  readonly process: ProcessId;
  readonly call: number;
  /**
   * Position of the response. Undefined or null if the outcome is unknown, in which case the
   * operation may take effect at any time after `call`, or never.
   */
  readonly return?: number | null | undefined;
  readonly input: Input;
  /** The response. Ignored if the outcome is unknown. */
  readonly output?: Output;
  /** True for a compare-and-set that failed because the value differed (see `FailMeaning`). */
  readonly failed?: boolean;
  /**
   * Log position at which the system reports that it executed the operation. Strictly increasing
   * for writes.
   */
  readonly applied?: number;
  /** The system's own partition, for models whose state spans all keys of a partition. */
  readonly partition?: PartitionKey;
  /** Line of the invocation in the history file, counting from 1. */
  readonly line?: number;
  /** Node that received the call. Like the times below, it is used only for display. */
  readonly node?: string;
  /** Index of the client, which continues as a new process after a call of unknown outcome. */
  readonly client?: number;
  /** Time of the call, since the start of the run or since the Unix epoch. */
  readonly calledMs?: number;
  readonly returnedMs?: number;
  /** Number of requests that the client sent for the call. It only names an anomaly. */
  readonly attempts?: number;
}

export type EventType = "invoke" | "ok" | "fail" | "info";

/**
 * One event of a history. It has either `input` and `output`, or Jepsen's `f`, `key` and `value`.
 * Jepsen's fields mean `input: {f, key, value}` in an invocation and `output: value` in a
 * completion.
 */
export interface HistoryEvent {
  readonly process: ProcessId;
  readonly type: EventType;
  readonly f?: string;
  readonly key?: Json;
  readonly value?: Json;
  readonly input?: Json;
  readonly output?: Json;
  /** The reason why the call failed, or why its outcome is unknown. */
  readonly error?: Json;
  readonly applied?: number;
  readonly partition?: PartitionKey;
  readonly line?: number;
  /** Node that received the call. */
  readonly node?: Json;
  readonly timeMs?: Json;
  readonly attempts?: Json;
  /** True if a `fail` is only Jepsen's view of a definite response, which `output` contains. */
  readonly answered?: Json;
  /** Jepsen's timestamp, in nanoseconds since the start of the run. */
  readonly time?: Json;
}

/**
 * Interpretation of a `fail` completion.
 *
 * - `did-not-happen`: the operation had no effect and is dropped (Jepsen, Knossos).
 * - `not-equal`: a failed compare-and-set observed that the value differed from the expected one
 *   (Porcupine's etcd logs). Other failed operations are dropped.
 */
export type FailMeaning = "did-not-happen" | "not-equal";

/**
 * Interpretation of a completed read that returned null.
 *
 * - `unknown`: the read matches any value (Knossos).
 * - `absent`: the value was null, as it is in a register that has not been written.
 */
export type NilMeaning = "unknown" | "absent";

/**
 * Error for a malformed history. `line` counts from 1 and is undefined if no single line is at
 * fault.
 */
export class HistoryError extends Error {
  override name = "HistoryError";
  readonly line: number | undefined;

  constructor(message: string, line?: number) {
    super(line === undefined ? message : `line ${line}: ${message}`);
    this.line = line;
  }
}

/** Returns whether the operation's outcome is known. */
export function isKnown(operation: Operation): boolean {
  return operation.return !== undefined && operation.return !== null;
}
