// Applies extended transactions in two steps: it evaluates them on an overlay
// (`commands/run_txn.ts`), and then applies the buffered changes. A `prepare` uses only the first.

import { Level } from "../base/levels.ts";
import { TXN_DOCUMENTS_WORK_BYTES_MAX } from "../base/limits.ts";
import { findWallDeadlineMs, noteDeadline, noteDueTime } from "./clock_lag.ts";
import { countItems } from "./commands/operations.ts";
import { type Change, Overlay } from "./commands/overlay.ts";
import { type Comparer, TxnEvaluation, type TxnOutcome } from "./commands/run_txn.ts";
import { CollectionRenderer } from "./collections/documents.ts";
import { emitChange, getLiveOrReap, putKey, removeKey } from "./mutations.ts";
import { evaluateRangeCompares } from "./range_comparisons.ts";
import { evaluateCompare } from "./reads.ts";
import { issueReceipts } from "./receipts.ts";
import type { EvaluatedTxn, PartitionState, TxnRun } from "./state.ts";
import type {
  CommandResult,
  PutOperation,
  TxnCommand,
  TxnCompare,
  TxnLimits,
  TxnOperation,
} from "./types.ts";
import { computeWallOffsetMs } from "./wall_time.ts";

/**
 * Evaluates an extended transaction and applies its changes, if there are any. Its relative TTLs
 * start `ttlDelayMs` after the state's time.
 */
export function applyExtendedTxn(
  state: PartitionState,
  command: TxnCommand,
  limits: TxnLimits,
  ttlDelayMs = 0,
): CommandResult {
  if (isPlain(command)) {
    // An overlay would copy every value twice.
    const results = (command.then as readonly PutOperation[]).map(
      ({ key, value, contentType, expiry }) => {
        const ttlMs = expiry?.kind === "after" ? expiry.ttlMs + ttlDelayMs : undefined;
        return putKey(state, { key, value, contentType, ttlMs }, getLiveOrReap(state, key));
      },
    );
    return { kind: "txn", succeeded: true, revision: state.index, results };
  }
  const outcome = evaluateTxn(state, command, limits, ttlDelayMs);
  const { result, changes, leases = state.leases } = outcome;
  const movedDeadlines = listMovedDeadlines(state, changes);
  for (const change of changes) {
    if ("removed" in change) removeKey(state, change, change.removed, change.redisEvents);
    else {
      noteDueTime(state, change.key);
      if (change.hasWallDeadline) noteDeadline(state, change.expiresAtMs!);
      const inheritsMark = change.keepsExpiry
        ? findWallDeadlineMs(state, change.key) !== undefined
        : change.copiesExpiry && movedDeadlines?.has(change.expiresAtMs);
      const record = inheritsMark ? { ...change, hasWallDeadline: true } : change;
      // A deadline that was converted without a lag becomes exact when the lag is made up.
      const survivesStep = change.hasWallDeadline && state.wall.behindMs === 0;
      emitChange(state, state.records.setWithEvent(record), survivesStep, change.redisEvents);
    }
  }
  state.leases = leases;
  if (result.kind !== "txn") return result;
  const branch = result.succeeded ? command.then : command.else;
  return branch.some(({ kind }) => kind === "receipt")
    ? { ...result, results: issueReceipts(state, branch, result.results, ttlDelayMs) }
    : result;
}

/** Returns whether the transaction has only plain puts. It then cannot fail, and counts no usage. */
export function isPlain(
  txn: TxnCommand,
): boolean {
  return txn.compares.length === 0 && txn.then.every(isPlainPut);
}

function isPlainPut(operation: TxnOperation): operation is PutOperation {
  if (operation.kind !== "put" || operation.only !== undefined || operation.previous) return false;
  const { expiry, redisEvents } = operation;
  if (redisEvents !== undefined) return false;
  return expiry?.kind === "none" || expiry?.kind === "after" && expiry.ttlMs > 0;
}

/** Returns the absolute deadlines that a transaction may carry from a removed key to another. */
function listMovedDeadlines(
  state: PartitionState,
  changes: readonly Change[],
): ReadonlySet<number | undefined> | undefined {
  if (state.wall.latestDeadlineMs === 0) return undefined;
  if (!changes.some((change) => "copiesExpiry" in change)) return undefined;
  const removed = changes.filter((change) => "removed" in change);
  return new Set(removed.map(({ key }) => findWallDeadlineMs(state, key)));
}

/** Evaluates an extended transaction on the current state, without changing the state. */
export function evaluateTxn(
  state: PartitionState,
  command: TxnCommand,
  limits: TxnLimits,
  ttlDelayMs = 0,
): TxnOutcome {
  const ahead = state.evaluatedAhead;
  if (ahead !== undefined && isAssumedBy(ahead, state, command, ttlDelayMs)) return ahead.outcome;
  return startEvaluation(state, command, limits, ttlDelayMs).advance(countItems(command))!;
}

function startEvaluation(
  state: PartitionState,
  command: TxnCommand,
  limits: TxnLimits,
  ttlDelayMs: number,
): TxnEvaluation {
  const overlay = newOverlay(state, command);
  overlay.delayTtls(ttlDelayMs);
  const holds = newComparer(state, command.compares);
  return new TxnEvaluation({ ...command, limits }, overlay, holds, newRenderer(state));
}

/** Returns whether an evaluation ahead has assumed exactly this transaction and this state. */
function isAssumedBy(
  ahead: EvaluatedTxn,
  { index, timeMs, stepsMs, level }: PartitionState,
  { compares, then }: TxnCommand,
  ttlDelayMs: number,
): boolean {
  // A commit runs a copy of its part, without the comparisons.
  return ahead.command.then === then && ahead.command.compares.length === compares.length &&
    ahead.index === index && ahead.timeMs === timeMs && ahead.stepsMs === stepsMs &&
    ahead.level === level && ahead.ttlDelayMs === ttlDelayMs;
}

/**
 * Evaluates the transaction of the next entry, `stepCount` items at a time, so that applying it has
 * only the changes left (invariant: precomputed-edits). It stops if the evaluation may need cold
 * values, or if a lease ends before the entry's time, which is `timeMs + ttlDelayMs`.
 */
export function* evaluateAhead(
  state: PartitionState,
  run: TxnRun,
  stepCount: number,
): Generator<void> {
  const { command, timeMs, level, ttlDelayMs } = run;
  const { stepsMs, records, leases } = state;
  const index = state.index + 1;
  // The idempotency table changes with the time of the entry.
  if (command.limits === undefined || command.compares.some(readsReceipt)) return;
  if ((leases.nextEndMs ?? Infinity) <= timeMs + ttlDelayMs - stepsMs) return;
  let evaluation: TxnEvaluation | undefined;
  let outcome: TxnOutcome | undefined;
  while (outcome === undefined) {
    // Eviction may run between the steps.
    if ((records.cold?.liveBytes.size ?? 0) > 0) return;
    const applied = { index: state.index, timeMs: state.timeMs, level: state.level };
    Object.assign(state, { index, timeMs, level });
    try {
      evaluation ??= startEvaluation(state, command, command.limits, ttlDelayMs);
      outcome = evaluation.advance(Math.ceil(stepCount));
    } finally {
      Object.assign(state, applied);
    }
    yield;
  }
  state.evaluatedAhead = { ...run, index, stepsMs, outcome };
}

function readsReceipt({ target }: TxnCompare): boolean {
  return target === "unanswered";
}

/** Returns a function that evaluates each of one transaction's comparisons on the current state. */
export function newComparer(state: PartitionState, compares: readonly TxnCompare[]): Comparer {
  let rangesHold: ReturnType<Comparer> | undefined;
  return (compare, countWork) =>
    compare.target === "range"
      ? rangesHold ??= evaluateRangeCompares(state, compares, countWork)
      : evaluateCompare(state, compare);
}

/** Creates an empty write buffer over the current state. */
export function newOverlay(state: PartitionState, command: TxnCommand): Overlay {
  const caller = state.level >= Level.Owners ? command.caller : undefined;
  return new Overlay(
    state.records,
    state.timeMs,
    state.index,
    state.leases,
    state.stepsMs,
    caller,
    state.level,
    computeWallOffsetMs(state.wall),
  );
}

/** Returns a renderer, or undefined below the level at which transactions render collections. */
export function newRenderer(state: PartitionState): CollectionRenderer | undefined {
  if (state.level < Level.CollectionDocuments) return undefined;
  return new CollectionRenderer(TXN_DOCUMENTS_WORK_BYTES_MAX);
}
