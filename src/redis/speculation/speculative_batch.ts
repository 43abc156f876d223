// Speculative execution of a batch of commands, in order, on one shared overlay. It produces the
// replies and the transaction to commit, and does not modify the store. A long request is a batch
// of its own, which yields.

import { REDIS_ROUTED_PER_STEP, REDIS_TRY_MS_MAX } from "../../base/limits.ts";
import type { Failure } from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Key, TxnCompare, TxnOperation } from "../../store/types.ts";
import { MissingKeys, type ReadTracker } from "./read_tracker.ts";
import type { SpeculativeCommand } from "./speculative_command.ts";
import { checkEntryLimits, type KeyHomes } from "../keyspace/entry_limits.ts";
import { CpuStopwatch } from "./cpu_stopwatch.ts";
import { FirstSlice } from "./slices.ts";
import { ErrorReply, type Reply } from "../../redis_data/resp/reply.ts";
import { Reroute, type RerouteReason, SpeculationError } from "./speculation_error.ts";
import { FailureError } from "../errors.ts";
import { type Committed, type SpeculationLimits, SpeculativeTxn } from "./speculative_txn.ts";
import { checkReplySize, OverBudget, spentFraction, withBudget } from "../../redis_data/budget.ts";

/** Result of executing a prefix of a batch. */
export interface BatchResult {
  readonly kind: "executed";
  readonly replies: readonly Reply[];
  /** For each command, whether it has written. */
  readonly writers: readonly boolean[];
  /** Write set, to be committed if `compares` hold. */
  readonly operations: readonly TxnOperation[];
  readonly compares: readonly TxnCompare[];
  /** Sorted sets that need garbage collection after the commit. */
  readonly untidy: readonly Key[];
  /**
   * Runs the deferred side effects. Call it after the commit, with its result if there were
   * writes. Returns false if it has stopped after `countMax` effects, and must be called again.
   */
  done(commit?: Committed, countMax?: number): boolean;
}

/**
 * Reason why the first `count` commands cannot run as one batch. If `count` is 1, `reply` is that
 * command's reply.
 */
export interface BatchRejected {
  readonly kind: "rejected";
  readonly count: number;
  readonly reply: ErrorReply;
  /** Whether the commands before the last one have run without an error. */
  readonly blamesLast?: boolean;
}

/** Like a rejection, but the last of the commands can run elsewhere or later. */
export interface BatchRerouted {
  readonly kind: "rerouted";
  readonly count: number;
  readonly reason: RerouteReason;
  readonly blamesLast?: boolean;
  /** For a single command that is `remote`, the large collection whose leader can run it. */
  readonly key?: Key;
}

/** A batch whose first `count` commands have failed. */
export interface BatchFailed {
  readonly kind: "failed";
  readonly count: number;
  readonly failure: Failure;
  /** For each of these commands, whether it has written. Absent if they were not executed. */
  readonly writers?: readonly boolean[];
  /** Whether a cold value could not be read, which concerns only the commands that need it. */
  readonly isOfValue?: boolean;
}

export function reject(count: number, reply: ErrorReply): BatchRejected {
  return { kind: "rejected", count, reply };
}

export function reroute(count: number, reason: RerouteReason): BatchRerouted {
  return { kind: "rerouted", count, reason };
}

/** Fraction of the work budget after which no further command joins a batch. */
const BATCH_BUDGET_FRACTION = 0.25;

/** Keys that must be fetched before the first `count` commands can be executed. */
export interface BatchNeedsKeys {
  readonly kind: "needs-keys";
  readonly count: number;
  readonly missing: ReadonlySet<Key>;
  /** Number of leading commands that have had all their keys. */
  readonly readyCount?: number;
}

/** The end of one execution. */
export type Execution = BatchResult | BatchRejected | BatchRerouted | BatchNeedsKeys;

export interface BatchOptions extends SpeculationLimits {
  readonly keyspace: KeyHomes;
  readonly clock: Clock;
}

/**
 * Executes commands until they fill a log entry or have run for `REDIS_TRY_MS_MAX` (invariant:
 * bounded-speculation).
 */
export function executeBatch(
  group: readonly SpeculativeCommand[],
  readSet: ReadTracker,
  options: BatchOptions,
): Execution {
  return withBudget(() => executeWithinBudget(group, readSet, options));
}

function executeWithinBudget(
  group: readonly SpeculativeCommand[],
  readSet: ReadTracker,
  options: BatchOptions,
): Execution {
  const { clock } = options;
  const slice = new FirstSlice(clock);
  const txn = new SpeculativeTxn(readSet, options, slice);
  const stopwatch = new CpuStopwatch(clock);
  const replies: Reply[] = [];
  const writers: boolean[] = [];
  const missing = new Set<Key>();
  let count = 0;
  let readyCount = 0;
  try {
    for (const speculation of group) {
      if (count > 0 && (txn.isFull || stopwatch.read() >= REDIS_TRY_MS_MAX)) break;
      if (spentFraction() > BATCH_BUDGET_FRACTION) break;
      count++;
      try {
        if (count > 1) txn.endCommand();
        slice.restart();
        const { writeCount } = txn;
        const reply = speculation.execute(txn) as Reply;
        checkReplySize(reply);
        replies.push(reply);
        writers.push(txn.writeCount > writeCount);
        if (missing.size === 0 && readSet.guessed.size === 0) readyCount++;
      } catch (error) {
        // Continue with the other commands to discover their keys too, since each fetch costs a
        // round trip.
        if (error instanceof MissingKeys) { for (const key of error.keys) missing.add(key); }
        else if (missing.size === 0) throw error;
      }
    }
    for (const key of readSet.guessed) missing.add(key);
    if (missing.size > 0) return { kind: "needs-keys", count, missing, readyCount };
    return buildResult(txn, readSet, txn.operations(), options.keyspace, replies, writers);
  } catch (error) {
    if (readSet.guessed.size > 0) {
      return { kind: "needs-keys", count, missing: readSet.guessed, readyCount };
    }
    const stopped = error instanceof OverBudget ? reroute(count, "long") : toStopped(count, error);
    return { ...stopped, blamesLast: replies.length < count };
  } finally {
    txn.release();
  }
}

/** Executes one command on a transaction whose slices may yield. Its keys decide its limits. */
export async function executeInSlices(
  speculation: SpeculativeCommand,
  txn: SpeculativeTxn,
  readSet: ReadTracker,
  keyspace: KeyHomes,
): Promise<Execution> {
  const { slices } = txn;
  try {
    const reply = await speculation.execute(txn);
    checkReplySize(reply);
    await slices.run(() => txn.closeAll());
    await slices.rest();
    const operations = txn.operations();
    if (operations.length > REDIS_ROUTED_PER_STEP) await slices.rest();
    const writers = [txn.writeCount > 0];
    const result = buildResult(txn, readSet, operations, keyspace, [reply], writers);
    await slices.rest();
    return result;
  } catch (error) {
    if (error instanceof MissingKeys) {
      return { kind: "needs-keys", count: 1, missing: new Set(error.keys) };
    }
    return toStopped(1, error);
  } finally {
    txn.release();
  }
}

function buildResult(
  txn: SpeculativeTxn,
  readSet: ReadTracker,
  operations: readonly TxnOperation[],
  keyspace: KeyHomes,
  replies: readonly Reply[],
  writers: readonly boolean[],
): BatchResult | BatchRejected {
  const compares = operations.length > 0 || readSet.needsLogEntry ? readSet.compares() : [];
  const reply = operations.length > 0
    ? checkEntryLimits(operations, compares, keyspace)
    : undefined;
  if (reply !== undefined) return reject(replies.length, reply);
  return {
    kind: "executed",
    replies,
    writers,
    operations: txn.events.attachTo(readSet.translate(operations), (key) => keyspace.homeOf(key)),
    compares,
    untidy: txn.keysNeedingGc(),
    done: (commit, countMax) => txn.done(commit, countMax),
  };
}

function toStopped(count: number, error: unknown): BatchRejected | BatchRerouted {
  if (error instanceof Reroute) return reroute(count, error.reason);
  if (error instanceof SpeculationError || error instanceof OverBudget) {
    return reject(count, error.reply);
  }
  if (error instanceof FailureError) return reject(count, error.reply);
  // This is a bug in the server. The batch contains other clients' commands, which continue
  // without the failing one.
  return reject(count, new ErrorReply(`ERR the command failed, and nothing was done: ${error}`));
}
