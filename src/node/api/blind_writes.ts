// Fast path for blind writes such as plain SET and DEL. They are proposed as independent changes
// that share log entries with other clients' writes (`store/entries/batched_entry.ts`), instead of
// as a transaction. Several writes of one submission still form a transaction.
//
// Only the partition's leader uses this path. It learns the outcome of each proposal, so it needs
// no idempotency session to retry (invariant: frontend-sessions).
//
// Unlike batches, any number of them can be in flight. With distant followers, a write therefore
// never waits for the round trip of an earlier batch.

import { assert } from "../../base/assert.ts";
import type { Change, WriteResponse } from "./api_types.ts";
import type { TxnOperation, TxnOperationResult } from "../../store/types.ts";

/** Converts an operation to a blind write. Returns undefined if it needs a transaction. */
export function asBlindWrite(operation: TxnOperation): Change | undefined {
  if (operation.redisEvents !== undefined) return undefined;
  if (operation.kind === "delete" && !operation.previous) {
    return { command: { kind: "delete", key: operation.key } };
  }
  if (operation.kind !== "put" || operation.only !== undefined || operation.previous) {
    return undefined;
  }
  const { key, value, contentType, expiry } = operation;
  let { ttlMs } = operation;
  if (expiry?.kind === "after") ttlMs = expiry.ttlMs;
  else if (expiry !== undefined && expiry.kind !== "none") return undefined;
  return { command: { kind: "put", key, value, contentType, ttlMs } };
}

export function toOperationResult(
  { applied: { result, appliedIndex } }: WriteResponse,
): TxnOperationResult {
  switch (result.kind) {
    case "put":
      return result;
    case "deleted":
      return { kind: "delete", deleted: true, revision: result.revision };
    default: {
      assert(result.kind === "not-found", "an unconditional change cannot be rejected");
      const revision: number = appliedIndex;
      return { kind: "delete", deleted: false, revision };
    }
  }
}
