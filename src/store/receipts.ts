// Receipts: the record that one request in a shared transaction has committed. A frontend merges the
// requests of many clients and nodes into one transaction, so the transaction's own idempotency
// cannot identify them. A receipt has two independent uses:
//
// - It stores a response under the session of the node that sent the request. That node can then
//   learn the outcome without the node that executed it (invariant: forwarded-exactly-once).
// - It numbers the request's messages, so that subscribers can restore the order of the commits
//   (invariant: messages-in-commit-order).
//
// Stored receipts are results in the idempotency table. They have an owner of their own, so they
// cannot take the share of other writers (`owners.ts`).

import { assert } from "../base/assert.ts";
import { MESSAGE_ORDER_WAIT_MS } from "../base/limits.ts";
import { FINGERPRINT_SIZE_BYTES } from "./entries/idempotency_codec.ts";
import { RECEIPT_OWNER } from "./owners.ts";
import type { PartitionState } from "./state.ts";
import type {
  ReceiptOperation,
  ReceiptResult,
  RequestId,
  SessionIdempotency,
  TxnOperation,
  TxnOperationResult,
} from "./types.ts";

/** A sender never reuses a sequence number, so its requests need no fingerprint. */
const FINGERPRINT = new Uint8Array(FINGERPRINT_SIZE_BYTES);

function toIdempotency(request: RequestId): SessionIdempotency {
  return { kind: "session", ...request, fingerprint: FINGERPRINT, owner: RECEIPT_OWNER };
}

/** Returns whether the request has no receipt, is still awaited, and a receipt would fit. */
export function isUnanswered(state: PartitionState, request: RequestId): boolean {
  return state.idempotencyTable.wouldAdmit(toIdempotency(request), state.steadyMs, state.level);
}

/**
 * Issues the receipts among the operations of a transaction that is being applied, and returns the
 * results with theirs in place.
 */
export function issueReceipts(
  state: PartitionState,
  operations: readonly TxnOperation[],
  results: readonly TxnOperationResult[],
  ttlDelayMs: number,
): TxnOperationResult[] {
  // A two-phase commit is evaluated at the time of its prepare.
  const steadyMs = state.steadyMs + ttlDelayMs;
  return operations.map((operation, i) =>
    operation.kind === "receipt" ? issueReceipt(state, operation, steadyMs) : results[i]
  );
}

function issueReceipt(
  state: PartitionState,
  { request, response, numberCount = 0 }: ReceiptOperation,
  steadyMs: number,
): ReceiptResult {
  const { idempotencyTable, index, level } = state;
  const idempotency = request && toIdempotency(request);
  const found = idempotency && idempotencyTable.begin(idempotency, steadyMs, level);
  if (found?.kind === "replay") {
    const { result } = found.outcome;
    assert(result.kind === "txn" && result.results[0]?.kind === "receipt", "expected a receipt");
    return result.results[0];
  }
  const receipt = takeNumbers(state, numberCount, steadyMs);
  // A full table is no obstacle here, because the comparison has checked for room.
  if (idempotency !== undefined && found?.kind !== "idempotency-stale") {
    const results = [response === undefined ? receipt : { ...receipt, response }];
    const result = { kind: "txn", succeeded: true, revision: index, results } as const;
    idempotencyTable.cacheResult(idempotency, index, result, steadyMs, level);
  }
  return receipt;
}

function takeNumbers(state: PartitionState, count: number, steadyMs: number): ReceiptResult {
  if (count === 0) return { kind: "receipt", number: 0, follows: false };
  const { last, lastMs } = state.messageNumbers;
  state.messageNumbers = { last: last + count, lastMs: steadyMs };
  const follows = last > 0 && steadyMs - lastMs < MESSAGE_ORDER_WAIT_MS;
  return { kind: "receipt", number: last + 1, follows };
}
