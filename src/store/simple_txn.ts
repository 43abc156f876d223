// Applies format-1 transactions, the first release's format with get, put, delete and range delete.
//
// These operations cannot fail once the range limit has been checked, so they change the state
// directly, without an overlay. Nodes still write this format for transactions that fit it, and old
// logs contain it, so its behaviour changes only with a feature level.

import { Level } from "../base/levels.ts";
import {
  COLLECTION_JSON_SIZE_BYTES_MAX,
  TXN_DECOMPRESSED_BYTES_MAX,
  TXN_RANGE_KEYS_MAX,
} from "../base/limits.ts";
import { holdsCollection } from "./cold/cold_record.ts";
import { compareCollection } from "./commands/run_txn.ts";
import { newOverlay, newRenderer } from "./extended_txn.ts";
import type { CollectionRenderer } from "./collections/documents.ts";
import { getLiveOrReap, putKey, removeKey } from "./mutations.ts";
import { evaluateCompare, findLive, getRecord, liveInRange } from "./reads.ts";
import type { PartitionState } from "./state.ts";
import type {
  CommandResult,
  TxnCommand,
  TxnCompare,
  TxnOperation,
  TxnOperationResult,
} from "./types.ts";
import { isCollectionMarker, plainLength } from "./value.ts";

/** Evaluates the comparisons, and applies one branch directly to the state. */
export function applySimpleTxn(state: PartitionState, command: TxnCommand): CommandResult {
  const renderer = newRenderer(state);
  let succeeded = true;
  let orderedBytes = 0;
  for (const compare of command.compares) {
    if (succeeded) orderedBytes += measureOrderedValue(state, compare);
    if (orderedBytes > TXN_DECOMPRESSED_BYTES_MAX) return { kind: "txn-too-large" };
    if (state.records.longCount > 0 && comparesCollection(state, compare)) {
      // The entry carries no limits, and a node's settings must not affect a comparison.
      const limit = COLLECTION_JSON_SIZE_BYTES_MAX;
      const verdict = compareCollection(compare, newOverlay(state, command), renderer, limit);
      if (verdict === undefined) return { kind: "long-value" };
      succeeded &&= verdict;
    } else succeeded &&= evaluateCompare(state, compare);
  }
  const operations = succeeded ? command.then : command.else;
  if (countRangeKeys(state, operations) > TXN_RANGE_KEYS_MAX) return { kind: "range-too-large" };
  const results = operations.map((operation) => applyOperation(state, operation, renderer));
  return { kind: "txn", succeeded, revision: state.index, results };
}

/** Returns the size of the value that a `<` or `>` comparison reads. Older levels count nothing. */
function measureOrderedValue(state: PartitionState, compare: TxnCompare): number {
  if (compare.target !== "value" || state.level < Level.OneCluster) return 0;
  if (compare.operator !== "<" && compare.operator !== ">") return 0;
  const value = findLive(state, compare.key)?.value ?? "";
  return isCollectionMarker(value) ? 0 : plainLength(value);
}

function comparesCollection(state: PartitionState, { target, key }: TxnCompare): boolean {
  return target === "value" && holdsCollection(findLive(state, key));
}

/**
 * Counts the live keys in the ranges of `operations`, and stops once the limit is exceeded. The
 * count must be known before anything changes, so it uses the state before the transaction, and a
 * key in two ranges counts twice.
 */
function countRangeKeys(state: PartitionState, operations: readonly TxnOperation[]): number {
  let count = 0;
  for (const operation of operations) {
    if (operation.kind !== "deleteRange") continue;
    for (const _ of liveInRange(state, operation.start, operation.end)) {
      if (++count > TXN_RANGE_KEYS_MAX) return count;
    }
  }
  return count;
}

function applyOperation(
  state: PartitionState,
  operation: TxnOperation,
  renderer: CollectionRenderer | undefined,
): TxnOperationResult {
  switch (operation.kind) {
    case "get": {
      const record = getRecord(state, operation.key);
      if (record === undefined) return { kind: "get", revision: 0 };
      const { key, contentType, revision } = record;
      if (!isCollectionMarker(record.value)) return { kind: "get", revision, record };
      // The node's local limit is safe here, because a format-1 result is cached without its
      // records.
      const version = { base: state.records.lists(key)!, edits: [] };
      const value = renderer?.render(contentType, version, state.documentSizeBytesMax);
      return { kind: "get", revision, record: { ...record, value: value ?? record.value } };
    }
    case "put":
      return putKey(state, operation, getLiveOrReap(state, operation.key));
    case "delete": {
      const live = getLiveOrReap(state, operation.key);
      if (live !== undefined) removeKey(state, live, "delete");
      return { kind: "delete", deleted: live !== undefined, revision: state.index };
    }
    case "deleteRange": {
      // Expired keys count as absent. They are left to the reaper, which removes them in batches.
      const victims = [...liveInRange(state, operation.start, operation.end)];
      for (const record of victims) removeKey(state, record, "delete");
      return { kind: "deleteRange", deletedCount: victims.length };
    }
    default:
      throw new Error(`Cannot apply ${operation.kind}: format-1 transactions do not support it`);
  }
}
