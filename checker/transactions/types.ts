// Input, option and verdict types of the transaction checker.

import type { Json, Operation, ProcessId } from "../history/types.ts";
import type { AnomalyType, ConsistencyModel, VersionOrder } from "./consistency.ts";

export const TRANSACTION_MODELS = ["list-append", "rw-register"] as const;

/**
 * Data model of a transactional history.
 *
 * - `list-append`: each key holds a list. The steps are `["append", key, element]` and
 *   `["r", key, [element, …]]`. An element may be appended to a key at most once.
 * - `rw-register`: each key holds one value. The steps are `["w", key, value]` and
 *   `["r", key, value]`. A value may be written to a key at most once.
 *
 * A key that has never been written reads as null, which is equivalent to an empty list.
 */
export type TransactionModel = typeof TRANSACTION_MODELS[number];

/** One step (micro-operation) of a transaction, in Jepsen's notation. */
export type Step = readonly [f: string, key: Json, value: Json] | readonly [f: string, key: Json];

/**
 * The invocation or completion of a transaction.
 *
 * `ok` means committed, `fail` means aborted, and `info` means unknown. An invocation without a
 * completion is treated as `info`. A completion without an invocation may have started at any time.
 */
export interface TransactionEvent {
  readonly type: "invoke" | "ok" | "fail" | "info";
  /** The client process, which runs one transaction at a time. */
  readonly process?: ProcessId | null;
  /**
   * The steps. A completion without a value uses those of its invocation. Reads in a `fail` are
   * ignored, as are empty reads in an `info`.
   */
  readonly value?: Json;
  /**
   * Function name: `txn`, or `read` or `write` with a list of steps. Any other is an error, except
   * in events of the process `nemesis`.
   */
  readonly f?: string | null;
  readonly index?: number;
  readonly line?: number;
}

export interface TransactionOptions {
  readonly model: TransactionModel;
  /** Consistency model to check. Default: `strict-serializable`. */
  readonly consistency?: ConsistencyModel;
  /**
   * Version orders to assume for `rw-register`, in addition to those that `consistency` implies.
   */
  readonly versionOrders?: readonly VersionOrder[];
  /**
   * Whether every `rw-register` key is known to start as null, which makes any read of an unwritten
   * value a `garbage-read`. Default: false, which allows one such value per key as its initial
   * value.
   */
  readonly startsEmpty?: boolean;
  /**
   * Time limit for the searches. If it interrupts the search for a forbidden cycle, the verdict is
   * `unknown`. If it interrupts only the exact search, a `legal` verdict is not `proven`. Default:
   * no limit.
   */
  readonly timeoutMs?: number;
  /**
   * Deterministic limit on the exact search over version orders, which 0 disables. Default: 2
   * million, which suffices for most histories of up to about 90,000 reads and writes. Models such
   * as read-atomic are `unknown` without the search, so their default grows with the history.
   */
  readonly exactStepsMax?: number;
  /**
   * Maximum number of examples reported per anomaly type. All anomalies are counted. Default: 10.
   */
  readonly examplesMax?: number;
}

/** A transaction as it appears in a verdict. */
export interface ToldTransaction {
  /** Index among the history's transactions, ordered by completion. */
  readonly id: number;
  readonly process: ProcessId | null;
  readonly outcome: "ok" | "fail" | "info";
  /**
   * The `index` field, or otherwise the position, of the completion (or of the invocation if there
   * is none).
   */
  readonly index: number;
  readonly line?: number;
  /**
   * Positions of the invocation and completion. Null if the event is missing or the completion is
   * not `ok`.
   */
  readonly call: number | null;
  readonly end: number | null;
  readonly steps: readonly Step[];
}

/** An edge of a cycle: the reason that transaction `from` precedes transaction `to`. */
export interface Dependency {
  /**
   * Type of the dependency.
   *
   * - `ww`: `to` overwrote a value that `from` wrote.
   * - `wr`: `to` read a value that `from` wrote.
   * - `rw`: `to` overwrote a value that `from` read.
   * - `process`: the same process invoked `to` after `from` completed.
   * - `realtime`: `to` was invoked after `from` completed.
   */
  readonly type: "ww" | "wr" | "rw" | "process" | "realtime";
  readonly from: number;
  readonly to: number;
  readonly key?: Json;
  /**
   * For `ww` and `wr`, the value that `from` wrote. For `rw`, the last value that it read, or null
   * if empty.
   */
  readonly value?: Json;
  /** For `ww` and `rw`, the value that `to` wrote. */
  readonly next?: Json;
  /** Human-readable description. */
  readonly text: string;
}

export interface Anomaly {
  readonly type: AnomalyType;
  /** Human-readable description, excluding the details in `cycle`. */
  readonly text: string;
  readonly transactions: readonly ToldTransaction[];
  /** Edges of a cycle anomaly. The last edge leads back to the first transaction. */
  readonly cycle?: readonly Dependency[];
  /**
   * Whether the cycle is the shortest of its type in its component. False if the search reached a
   * limit.
   */
  readonly smallest?: boolean;
  readonly key?: Json;
  readonly values?: readonly Json[];
}

/** A note about the verdict that is not an anomaly. */
export interface Remark {
  readonly type:
    | "empty-transaction-graph"
    | "unwritten-value"
    | "repeated-value"
    | "search-cut-short"
    | "exact-search-cut-short";
  readonly text: string;
}

export interface TransactionVerdict {
  /**
   * `illegal` if the history violates the requested model, or `unknown` if the check was
   * inconclusive, in which case `remarks` gives the reason.
   */
  readonly verdict: "legal" | "illegal" | "unknown";
  /**
   * Whether the verdict is `legal` and an execution was found that explains every read. A `legal`
   * verdict that is not proven means only that no anomaly was found.
   */
  readonly proven: boolean;
  readonly model: TransactionModel;
  readonly consistency: ConsistencyModel;
  /** Anomaly types found that the requested model forbids, most severe first. */
  readonly anomalyTypes: readonly AnomalyType[];
  /** Anomaly types found that the requested model allows. */
  readonly allowedTypes: readonly AnomalyType[];
  /** Examples of forbidden and allowed anomalies, most severe first. */
  readonly anomalies: readonly Anomaly[];
  /** Number of anomalies found per type. */
  readonly counts: Readonly<Partial<Record<AnomalyType, number>>>;
  /** The weakest models that are ruled out. */
  readonly not: readonly ConsistencyModel[];
  /** The stronger models, which are therefore ruled out too. */
  readonly alsoNot: readonly ConsistencyModel[];
  /**
   * The strongest models that are not ruled out, among those that the checker can check completely.
   */
  readonly strongest: readonly ConsistencyModel[];
  readonly remarks: readonly Remark[];
  readonly transactionCount: number;
  readonly failedCount: number;
  readonly unknownOutcomeCount: number;
  readonly elapsedMs: number;
}

/**
 * An event, or a complete operation with input `{f: "txn", value: steps}` and the completed steps
 * as output.
 */
export type TransactionInput = TransactionEvent | Operation;
