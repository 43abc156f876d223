// Applies extended transactions in two steps: it evaluates them on an overlay
// (`commands/run_txn.ts`), and then applies the buffered changes. A `prepare` uses only the first.

import { Level } from "../base/levels.ts";
import { TXN_DOCUMENTS_WORK_BYTES_MAX } from "../base/limits.ts";
import { Overlay } from "./commands/overlay.ts";
import { type Comparer, runExtendedTxn, type TxnOutcome } from "./commands/run_txn.ts";
import { CollectionRenderer } from "./collections/documents.ts";
import { emitChange, removeKey } from "./mutations.ts";
import { evaluateRangeCompares } from "./range_comparisons.ts";
import { evaluateCompare } from "./reads.ts";
import type { PartitionState } from "./state.ts";
import type { CommandResult, PartitionTimeMs, TxnCommand, TxnCompare, TxnLimits } from "./types.ts";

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
  const outcome = evaluateTxn(state, command, limits, ttlDelayMs);
  const { result, changes, leases = state.leases } = outcome;
  for (const change of changes) {
    if ("removed" in change) removeKey(state, change, change.removed);
    else emitChange(state, state.records.setWithEvent(change));
  }
  state.leases = leases;
  return result;
}

/** Evaluates an extended transaction on the current state, without changing the state. */
export function evaluateTxn(
  state: PartitionState,
  command: TxnCommand,
  limits: TxnLimits,
  ttlDelayMs = 0,
): TxnOutcome {
  const ahead = state.evaluatedAhead;
  if (
    ahead?.command === command && ahead.index === state.index && ahead.timeMs === state.timeMs &&
    ahead.stepsMs === state.stepsMs
  ) return ahead.outcome;
  const overlay = newOverlay(state, command);
  overlay.delayTtls(ttlDelayMs);
  return runExtendedTxn(
    { ...command, limits },
    overlay,
    newComparer(state, command.compares),
    newRenderer(state),
  );
}

/**
 * Evaluates the transaction of the next entry, whose time is `timeMs`, so that applying it has only
 * the changes left (invariant: precomputed-edits). It does nothing if the evaluation may need cold
 * values, or if a lease ends first.
 */
export function evaluateAhead(
  state: PartitionState,
  command: TxnCommand,
  timeMs: PartitionTimeMs,
): void {
  const { index: appliedIndex, timeMs: appliedMs, stepsMs, records, leases } = state;
  const next = { index: appliedIndex + 1, timeMs: Math.max(appliedMs, timeMs) };
  if (command.limits === undefined || (records.cold?.liveBytes.size ?? 0) > 0) return;
  if ((leases.nextEndMs ?? Infinity) <= next.timeMs - stepsMs) return;
  Object.assign(state, next);
  try {
    const outcome = evaluateTxn(state, command, command.limits);
    state.evaluatedAhead = { ...next, command, stepsMs, outcome };
  } finally {
    state.index = appliedIndex;
    state.timeMs = appliedMs;
  }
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
  );
}

/** Returns a renderer, or undefined below the level at which transactions render collections. */
export function newRenderer(state: PartitionState): CollectionRenderer | undefined {
  if (state.level < Level.CollectionDocuments) return undefined;
  return new CollectionRenderer(TXN_DOCUMENTS_WORK_BYTES_MAX);
}
