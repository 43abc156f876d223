// Estimates the net growth of a consumer's write, to tell a result from a queue's bookkeeping. One
// write may serve many jobs, so each of its keys and items may grow by the size of a claim.

import { CLAIM_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { EditCursor } from "../../store/collections/edits.ts";
import { type Command, isCollectionType, type Store, storedLength } from "../../store/mod.ts";
import type { EditOperation, Key, TxnOperation } from "../../store/types.ts";

/**
 * Returns whether a transaction stores more than it deletes, apart from claims. A job that enters a
 * collection often leaves another partition, so that growth counts only if `isStrict`.
 */
export function addsData(command: Command, store: Store, isStrict: boolean): boolean {
  const txn = command.kind === "prepare" ? command.txn : command;
  const measureBytes = (operation: TxnOperation) => {
    const bytes = measureGrowthBytes(operation, store);
    if (bytes <= 0) return bytes;
    const isCollection = "contentType" in operation && isCollectionType(operation.contentType);
    if (!isCollection) return discountClaim(bytes);
    if (!isStrict) return 0;
    // An inline collection is JSON, whose escapes can double a member's size.
    return operation.kind === "edit" ? bytes : discountClaim(bytes / 2);
  };
  return txn.kind === "txn" &&
    [txn.then, txn.else].some((all) => all.reduce((sum, one) => sum + measureBytes(one), 0) > 0);
}

function discountClaim(sizeBytes: number): number {
  return Math.max(0, sizeBytes - CLAIM_SIZE_BYTES_MAX);
}

function measureGrowthBytes(operation: TxnOperation, store: Store): number {
  switch (operation.kind) {
    case "delete":
      return -measureKeyBytes(operation.key, store);
    case "put":
    case "putStamped":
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
    if (edit.removed > 0 && edit.place >= 0 && list !== undefined && edit.place < list.size) {
      const { at, end } = list.at(edit.place);
      bytes -= edit.removed * (end - at);
    }
    for (let i = 0; i < edit.inserted && edit.nextItem(); i++) {
      if (edit.list === 0) bytes += discountClaim(edit.end - edit.at);
    }
  }
  return bytes;
}
