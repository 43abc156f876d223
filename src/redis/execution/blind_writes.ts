// Fast path for blind writes such as plain SET and DEL. They are proposed as independent changes
// that share log entries with other clients' writes (`store/entries/batched_entry.ts`), instead of
// as a transaction.
//
// Only the partition's leader uses this path. It learns the outcome of each proposal, so it needs
// no idempotency session to retry (invariant: frontend-sessions).
//
// Measured gain: 1.3 times the SET commands, from 64 connections with pipelines of 16.

import { assert } from "../../base/assert.ts";
import type { LogIndex } from "../../base/ids.ts";
import type {
  Change,
  Failure,
  NodeService,
  RequestOptions,
  WriteResponse,
} from "../../node/service.ts";
import type { TxnOperation, TxnOperationResult } from "../../store/types.ts";

const ATOMIC = Symbol("atomic");

/**
 * Marks an operation of a command that has several, such as MSET, so that it is never a blind
 * write. Blind writes can be spread over several log entries, and a read between those would see
 * half of the command.
 */
export function markAtomic(operation: TxnOperation): TxnOperation {
  if (operation.kind !== "put" && operation.kind !== "delete") return operation;
  const marked = { ...operation, [ATOMIC]: true };
  return marked;
}

/** Converts an operation to a blind write. Returns undefined if it needs a transaction. */
function asBlindWrite(operation: TxnOperation): Change | undefined {
  if (ATOMIC in operation) return undefined;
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

/** Converts operations to blind writes. Returns undefined if any of them needs a transaction. */
export function asBlindWrites(operations: readonly TxnOperation[]): Change[] | undefined {
  const changes: Change[] = [];
  for (const operation of operations) {
    const change = asBlindWrite(operation);
    if (change === undefined) return undefined;
    changes.push(change);
  }
  return changes;
}

/** Results of the leading changes that succeeded, and the failure of the next change, if any. */
export interface ChangesDone {
  readonly results: readonly TxnOperationResult[];
  /** Log index of the last successful change. */
  readonly appliedIndex: LogIndex;
  readonly timeMs: number;
  readonly failure?: Failure;
}

/** Proposes blind writes in order. Never rejects. */
export async function writeChanges(
  service: Pick<NodeService, "writeBatch">,
  changes: readonly Change[],
  options: RequestOptions,
): Promise<ChangesDone> {
  const responses = await service.writeBatch(changes, options);
  const results: TxnOperationResult[] = [];
  let appliedIndex: LogIndex = 0;
  let timeMs = 0;
  for (const result of responses) {
    if (!result.ok) return { results, appliedIndex, timeMs, failure: result };
    results.push(toOperationResult(result));
    appliedIndex = result.applied.appliedIndex;
    timeMs = result.timeMs ?? 0;
  }
  return { results, appliedIndex, timeMs };
}

function toOperationResult(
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
