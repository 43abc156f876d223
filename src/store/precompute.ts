// Incremental precomputation of a log entry's edits. Apply is one synchronous step, and an entry may
// change hundreds of thousands of items. A replica therefore builds the resulting lists first, and
// yields between the steps. Apply then only validates the edits and installs the lists (invariant:
// precomputed-edits).

import { Level, readEntryLevel } from "../base/levels.ts";
import { EDIT_CHANGES_AT_ONCE_MAX, EDIT_PRECOMPUTED_BYTES_MAX } from "../base/limits.ts";
import { splitEdits } from "./collections/edits.ts";
import { PrecomputedEdit } from "./collections/precomputed_edit.ts";
import { isBatchedEntry } from "./entries/batched_entry.ts";
import { decodeEnvelope, isPrepare, isResolutionEntry, readPartHead } from "./entries/envelope.ts";
import type { PartitionState } from "./state.ts";
import type { EditOperation, TxnCommand } from "./types.ts";

/** Size of the smallest change: an empty item and its length. */
const CHANGE_SIZE_BYTES_MIN = 2;

function mayHaveManyEdits(entry: Uint8Array): boolean {
  return entry.length > EDIT_CHANGES_AT_ONCE_MAX * CHANGE_SIZE_BYTES_MIN;
}

/** Returns the transaction that an entry commits, unless it cannot have many edits. */
function findLargeTxn(state: PartitionState, data: Uint8Array): TxnCommand | undefined {
  if (isResolutionEntry(data)) {
    const head = readPartHead(data);
    const prepared = head?.commits ? state.transactions.find(head.attempt) : undefined;
    return prepared && mayHaveManyEdits(prepared.entry) ? prepared.envelope.command.txn : undefined;
  }
  if (!mayHaveManyEdits(data) || isBatchedEntry(data) || isPrepare(data)) return undefined;
  if (readEntryLevel(data) < Level.LargeCollections) return undefined;
  const { command } = decodeEnvelope(data);
  return command.kind === "txn" ? command : undefined;
}

function hasManyChanges(operations: readonly EditOperation[]): boolean {
  let count = 0;
  return operations.some(({ edits }) =>
    splitEdits(edits, EDIT_CHANGES_AT_ONCE_MAX).some(({ changeCount }) =>
      (count += changeCount) > EDIT_CHANGES_AT_ONCE_MAX
    )
  );
}

/** Returns the steps that precompute the next entry's edits, or undefined if it has only few. */
export function precomputeEntry(
  state: PartitionState,
  data: Uint8Array,
): Iterator<void> | undefined {
  const operations = findLargeTxn(state, data)?.then.filter((one) => one.kind === "edit");
  return operations && hasManyChanges(operations) ? precomputeEdits(state, operations) : undefined;
}

function* precomputeEdits(
  { records }: PartitionState,
  operations: readonly EditOperation[],
): Generator<void> {
  const stepCount = EDIT_CHANGES_AT_ONCE_MAX / 4;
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
