// Estimates the net growth of a consumer's write, to tell a result from a queue's bookkeeping. One
// write may serve many jobs, so each of its keys may grow by the size of a claim.

import { CLAIM_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { EditCursor } from "../../store/collections/edits.ts";
import { type Command, isCollectionType, type Store, storedLength } from "../../store/mod.ts";
import type { EditOperation, Key, TxnOperation } from "../../store/types.ts";

/** Size of a job's ID or event. One write may add any number of such items. */
const EVENT_BYTES = 128;

/**
 * Returns whether a transaction stores more than it deletes, apart from claims. Uncertain growth
 * of a collection counts only if `isStrict`: a job may come from another partition, and the JSON of
 * an inline collection may double its size.
 */
export function addsData(command: Command, store: Store, isStrict: boolean): boolean {
  const txn = command.kind === "prepare" ? command.txn : command;
  const measureBytes = (operation: TxnOperation) => {
    const bytes = measureGrowthBytes(operation, store);
    if (bytes <= 0) return bytes;
    const isCollection = "contentType" in operation && isCollectionType(operation.contentType);
    const isInline = isCollection && operation.kind !== "edit";
    const isUncertain = isInline || isCollection && command.kind === "prepare";
    if (isUncertain && !isStrict) return 0;
    return Math.max(0, (isInline ? bytes / 2 : bytes) - CLAIM_SIZE_BYTES_MAX);
  };
  return txn.kind === "txn" &&
    [txn.then, txn.else].some((all) => all.reduce((sum, one) => sum + measureBytes(one), 0) > 0);
}

function measureGrowthBytes(operation: TxnOperation, store: Store): number {
  switch (operation.kind) {
    case "delete":
      return -measureKeyBytes(operation.key, store);
    case "putStamped":
      return storedLength(operation.value);
    case "put":
      return storedLength(operation.value) - measureKeyBytes(operation.key, store);
    case "append":
      return operation.bytes.length;
    case "splice":
      return Math.max(
        0,
        operation.offset + operation.bytes.length - store.measureValue(operation.key),
      );
    case "edit":
      return measureEditBytes(operation, store);
    default:
      return 0;
  }
}

/** Returns a value's stored size. A collection counts uncompressed, as it may be rewritten so. */
function measureKeyBytes(key: Key, store: Store): number {
  const record = store.coldSizeBytes(key) > 0 ? undefined : store.get(key);
  const isString = record !== undefined && !isCollectionType(record.contentType);
  return isString ? storedLength(record.value) : store.measureValue(key);
}

/**
 * Estimates a large collection's growth from its first list, which the others only index. It
 * ignores that an edit shifts the later positions.
 */
function measureEditBytes({ edits, isNew, key }: EditOperation, store: Store): number {
  let bytes = isNew ? -store.measureValue(key) : 0;
  for (const edit = new EditCursor(edits); edit.next();) {
    const list = edit.list === 0 ? store.lists(key)?.[0] : undefined;
    const endPlace = Math.min(edit.place + edit.removed, list?.size ?? 0);
    for (let place = Math.max(0, edit.place); place < endPlace; place++) {
      const { at, end } = list!.at(place);
      bytes -= end - at;
    }
    for (let i = 0; i < edit.inserted && edit.nextItem(); i++) {
      if (edit.list === 0) bytes += Math.max(0, edit.end - edit.at - EVENT_BYTES);
    }
  }
  return bytes;
}
