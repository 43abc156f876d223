// Maps the store's `not-a-number` error to WRONGTYPE when the key holds a collection, as Redis
// clients expect. From feature level `Tiering` on, the store's own result says so.

import type { PartitionId } from "../base/ids.ts";
import type { Key, RecordView, TxnOperation, TxnOperationResult } from "../store/types.ts";
import { recordOf } from "./commands/read_helpers.ts";
import type { KeyspaceResult } from "./execution/keyspace_results.ts";
import type { Keyspace } from "./execution/keyspace.ts";
import { kindOf } from "../redis_data/codec.ts";

const WRONG_TYPE: TxnOperationResult = { kind: "failed", error: "wrong-type" };

function isNoNumber(result: TxnOperationResult): boolean {
  return result.kind === "failed" && result.error === "not-a-number";
}

/** Corrects the result of an operation, given the record of its key. */
export function withType(
  result: TxnOperationResult,
  record: RecordView | undefined,
): TxnOperationResult {
  const isCollection = record !== undefined && kindOf(record.contentType) !== undefined;
  return isCollection && isNoNumber(result) ? WRONG_TYPE : result;
}

/**
 * Returns whether a key is incremented and then replaced or deleted. `mapWrongTypeErrors` would
 * find the wrong record, so such operations must be executed speculatively.
 */
export function discardsWhatItIncrements(operations: readonly TxnOperation[]): boolean {
  let incremented: Set<Key> | undefined;
  return operations.some((operation) => {
    if (operation.kind === "increment") (incremented ??= new Set()).add(operation.key);
    const discards = operation.kind === "put" || operation.kind === "delete" ||
      operation.kind === "touch" && operation.expiry.kind === "at";
    return discards && incremented?.has(operation.key);
  });
}

/**
 * Corrects all results of a submission below level `Tiering`. It re-reads the keys of the
 * operations that failed with `not-a-number`, so a concurrent write can make it choose the other
 * error.
 */
export async function mapWrongTypeErrors(
  keyspace: Keyspace,
  partition: PartitionId,
  operations: readonly TxnOperation[],
  outcome: KeyspaceResult,
): Promise<KeyspaceResult> {
  if (!outcome.ok || !outcome.results.some(isNoNumber)) return outcome;
  const reads = operations.flatMap((operation, i) =>
    isNoNumber(outcome.results[i]) && "key" in operation
      ? [{ kind: "get", key: operation.key } as const]
      : []
  );
  const read = await keyspace.submit(partition, reads);
  if (!read.ok) return outcome;
  const records = read.results.map(recordOf);
  return {
    ...outcome,
    results: outcome.results.map((result) =>
      isNoNumber(result) ? withType(result, records.shift()) : result
    ),
  };
}
