// Incremental precomputation of a large log entry. Apply is one synchronous step, and an entry may
// change hundreds of thousands of items or lock tens of thousands of keys. A replica therefore
// decodes and evaluates the entry and builds the resulting lists and lock table first, and yields
// between the steps. Apply then only installs the results (invariant: precomputed-edits).

import { Level, readEntryLevel } from "../base/levels.ts";
import { EDIT_CHANGES_AT_ONCE_MAX, EDIT_PRECOMPUTED_BYTES_MAX } from "../base/limits.ts";
import { splitEdits } from "./collections/edits.ts";
import { PrecomputedEdit } from "./collections/precomputed_edit.ts";
import { countItems } from "./commands/operations.ts";
import { isBatchedEntry } from "./entries/batched_entry.ts";
import { decodeEnvelope, isPrepare, isResolutionEntry, readSettle } from "./entries/envelope.ts";
import { evaluateAhead } from "./extended_txn.ts";
import type { PartitionState } from "./state.ts";
import { decodePrepare, planCommit } from "./txn/participant.ts";
import type { Prepared } from "./txn/participant_state.ts";
import type { EditOperation, Envelope, TxnCommand } from "./types.ts";

/** Size of the smallest change: an empty item and its length. */
const CHANGE_SIZE_BYTES_MIN = 2;

/** An entry that was decoded ahead of its apply. */
export interface DecodedEntry {
  readonly data: Uint8Array;
  readonly envelope?: Envelope;
  /** The part of a `prepare`, with the time and level of the state that it was decoded for. */
  readonly prepared?: Prepared;
}

export interface Precomputation {
  readonly decoded?: DecodedEntry;
  /** The remaining work, unless it is small enough for the apply itself. */
  readonly steps?: Iterator<void> | undefined;
}

function mayBeLarge(entry: Uint8Array): boolean {
  return entry.length > EDIT_CHANGES_AT_ONCE_MAX * CHANGE_SIZE_BYTES_MIN;
}

/** Returns the number of keys or changes in one step. */
function countPerStep(): number {
  return EDIT_CHANGES_AT_ONCE_MAX / 4;
}

function hasManyKeys(txn: TxnCommand): boolean {
  return countItems(txn) > countPerStep();
}

function hasManyChanges(operations: readonly EditOperation[]): boolean {
  let count = 0;
  return operations.some(({ edits }) =>
    splitEdits(edits, EDIT_CHANGES_AT_ONCE_MAX).some(({ changeCount }) =>
      (count += changeCount) > EDIT_CHANGES_AT_ONCE_MAX
    )
  );
}

/** Starts the precomputation of the next entry. Returns undefined if the entry is small. */
export function precomputeEntry(
  state: PartitionState,
  data: Uint8Array,
): Precomputation | undefined {
  const { transactions } = state;
  if (isResolutionEntry(data)) {
    const head = readSettle(data);
    const prepared = head && transactions.find(head.attempt);
    if (prepared === undefined || !mayBeLarge(prepared.entry)) return undefined;
    const { txn } = prepared.envelope.command;
    const edits = head!.commits ? planEdits(state, txn) : undefined;
    if (!hasManyKeys(txn)) return { steps: edits };
    const locks = transactions.precomputeLocks(prepared, countPerStep());
    const evaluation = head!.commits ? evaluateCommit(state, prepared, data) : undefined;
    return { steps: chain(locks, edits, evaluation) };
  }
  if (!mayBeLarge(data) || isBatchedEntry(data)) return undefined;
  if (isPrepare(data)) {
    const prepared = decodePrepare(state, data);
    const { command: { txn }, timeMs } = prepared.envelope;
    const steps = hasManyKeys(txn)
      ? chain(transactions.precomputeLocks(prepared, countPerStep()), evaluate(state, txn, timeMs))
      : undefined;
    return { decoded: { data, prepared }, steps };
  }
  if (readEntryLevel(data) < Level.LargeCollections) return undefined;
  const envelope = decodeEnvelope(data);
  const { command } = envelope;
  const edits = command.kind === "txn" ? planEdits(state, command) : undefined;
  const steps = command.kind === "txn" && hasManyKeys(command)
    ? chain(edits, evaluate(state, command, envelope.timeMs))
    : edits;
  return { decoded: { data, envelope }, steps };
}

/** Pauses, because decoding has taken a step, and then runs the parts in turn. */
function* chain(...parts: (Generator<void> | undefined)[]): Generator<void> {
  yield;
  for (const part of parts) if (part !== undefined) yield* part;
}

function evaluate(state: PartitionState, command: TxnCommand, entryMs: number): Generator<void> {
  const timeMs = Math.max(state.timeMs, entryMs);
  return evaluateAhead(
    state,
    { command, timeMs, level: state.level, ttlDelayMs: 0 },
    countPerStep(),
  );
}

/** Returns the steps that evaluate a part at its commit, unless it is a batch or has a veto. */
function evaluateCommit(
  state: PartitionState,
  prepared: Prepared,
  entry: Uint8Array,
): Generator<void> | undefined {
  const { txn, members } = prepared.envelope.command;
  if (members !== undefined || prepared.veto !== undefined) return undefined;
  // The plan of an older part does not show the time of the entry, at which a lease may end.
  if (prepared.level < Level.Reservations) return undefined;
  const nowMs = Math.max(state.timeMs, decodeEnvelope(entry).timeMs);
  return evaluateAhead(state, planCommit(prepared, txn, nowMs), countPerStep());
}

/** Returns the steps that precompute a transaction's edits, or undefined if it has only few. */
function planEdits(state: PartitionState, txn: TxnCommand): Generator<void> | undefined {
  const operations = txn.then.filter((operation) => operation.kind === "edit");
  return hasManyChanges(operations) ? precomputeEdits(state, operations) : undefined;
}

function* precomputeEdits(
  { records }: PartitionState,
  operations: readonly EditOperation[],
): Generator<void> {
  const stepCount = countPerStep();
  let copiedBytes = 0;
  let count = 0;
  for (const operation of operations) {
    const { key, isNew, edits } = operation;
    const from = isNew ? [] : records.lists(key);
    if (from === undefined || records.precomputed.has(key)) continue;
    const result = new PrecomputedEdit(operation, from);
    for (const piece of splitEdits(edits, stepCount)) {
      if (!result.advance(piece.edits)) return;
      if (copiedBytes + result.replacedBytes > EDIT_PRECOMPUTED_BYTES_MAX) return;
      if ((count += piece.changeCount) < stepCount) continue;
      count = 0;
      yield;
    }
    copiedBytes += result.replacedBytes;
    records.precomputed.set(key, result);
  }
}
