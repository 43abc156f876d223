// Trims a write's result for the idempotency table. Computed results are cached in full. Records
// that were read or replaced are cached up to the entry's limit, and the rest are marked as
// omitted.

import { assert } from "../../base/assert.ts";
import type { Revision } from "../../base/ids.ts";
import type { Command, CommandResult, KeyState, RecordView, TxnOperationResult } from "../types.ts";
import { storedLength } from "../value.ts";

/** Fixed cost of a cached record, in addition to its key, content type and value. */
const RECORD_OVERHEAD_BYTES = 64;

function sizeOf({ key, contentType, value }: RecordView): number {
  return RECORD_OVERHEAD_BYTES + key.length + contentType.length + storedLength(value);
}

/** Returns the record that a result carries, if any. */
function recordIn(result: TxnOperationResult): RecordView | undefined {
  const keyState = result.kind === "get"
    ? result
    : "previous" in result
    ? result.previous
    : undefined;
  return keyState?.omitted ? undefined : keyState?.record;
}

/**
 * Decodes a stored or transmitted result that has a revision but no record. Only an absent key has
 * revision 0, so the formats need no marker for omission.
 */
export function keyStateWithoutRecord(revision: Revision): KeyState {
  return revision === 0 ? { revision } : { revision, omitted: true };
}

/** Returns the record that a `get` read, in a transaction without an idempotency key. */
export function recordRead(result: TxnOperationResult): RecordView | undefined {
  assert(result.kind === "get" && !result.omitted, "only a replayed result may omit records");
  return result.record;
}

/** Returns the size of the keys, records and responses in `results`. */
export function cachedSizeBytes(results: readonly TxnOperationResult[]): number {
  let sizeBytes = 0;
  for (const result of results) {
    const record = recordIn(result);
    if (record !== undefined) sizeBytes += sizeOf(record);
    if (result.kind === "put" && result.key !== undefined) sizeBytes += result.key.length;
    if (result.kind === "receipt") sizeBytes += result.response?.length ?? 0;
  }
  return sizeBytes;
}

/** Returns the result that a replay will return. A format-1 transaction caches no records. */
export function resultForCache(command: Command, result: CommandResult): CommandResult {
  if (result.kind !== "txn" || command.kind !== "txn") return result;
  let leftBytes = command.limits?.keptSizeBytesMax ?? 0;
  const results = result.results.map((operationResult): TxnOperationResult => {
    const record = recordIn(operationResult);
    if (record === undefined) return operationResult;
    const sizeBytes = sizeOf(record);
    if (sizeBytes <= leftBytes) {
      leftBytes -= sizeBytes;
      return operationResult;
    }
    // Reach: TXN_KEPT_SIZE_BYTES_MAX
    const keyState = keyStateWithoutRecord(record.revision);
    return operationResult.kind === "get"
      ? { kind: "get", ...keyState }
      : { ...operationResult, previous: keyState } as typeof operationResult;
  });
  return { ...result, results };
}
