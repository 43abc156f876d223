// Types and rules for submissions: lists of operations that share a request with other clients'.

import type { LogIndex } from "../../base/ids.ts";
import { sleep } from "../../base/sleep.ts";
import type { Clock } from "../../platform/ports.ts";
import { commandValueLength, touchedBy } from "../../store/mod.ts";
import type {
  CommandResult,
  PartitionTimeMs,
  TxnCompare,
  TxnOperation,
  TxnOperationResult,
} from "../../store/types.ts";
import type { Failure, RequestOptions } from "./api_types.ts";
import { failure } from "./errors.ts";

/** Operations on one partition, which take effect in order. */
export interface WriteSubmission extends Pick<RequestOptions, "failFastOnLock" | "reservation"> {
  readonly operations: readonly TxnOperation[];
  /** Commit conditions. Only a submission that has any can present a reservation. */
  readonly compares?: readonly TxnCompare[];
  /** Whether the operations are those of several requests. */
  readonly isMerged?: boolean;
}

export type SubmitOptions = Pick<RequestOptions, "forward" | "timeoutMs">;

/** Result of a submission that was executed. */
export interface Submitted {
  readonly ok: true;
  /** False if a comparison failed, in which case nothing was applied. */
  readonly succeeded: boolean;
  /** One result per operation, in order. */
  readonly results: readonly TxnOperationResult[];
  /** Log index at which the operations were applied or read. */
  readonly appliedIndex: LogIndex;
  /** Partition time of the result. */
  readonly timeMs: PartitionTimeMs;
}

/** Delay between retries during a leader change. */
const RETRY_DELAY_MS = 10;

/** Failure codes that are caused by the request itself, not by the state of the cluster. */
const REQUEST_FAILURE_CODES: ReadonlySet<string> = new Set([
  "feature-level",
  "conflict",
  "read-too-large",
  "value-damaged",
  // Reads and deletions still succeed.
  "memory-full",
  "disk-full",
]);

/**
 * Returns whether a request caused the failure, so that the rest of its batch may succeed without
 * it.
 */
export function isCausedByRequest({ outcome, code }: Failure): boolean {
  return outcome === "none" && REQUEST_FAILURE_CODES.has(code);
}

/** Returns whether an executed operation changed its key. */
export function hasEffect(result: TxnOperationResult): boolean {
  switch (result.kind) {
    case "get":
    case "failed":
    case "skipped":
    case "receipt":
      return false;
    case "delete":
      return result.deleted;
    case "touch":
      return result.touched;
    default:
      return true;
  }
}

/** Returns the size of an operation's payload in the log, excluding its key. */
export function payloadSizeBytes(operation: TxnOperation): number {
  if ("value" in operation) return commandValueLength(operation.value);
  if (operation.kind === "receipt") return operation.response?.length ?? 0;
  if ("edits" in operation) return operation.edits.length;
  return "bytes" in operation ? operation.bytes.length : 0;
}

/** Returns the keys that the operations access, with whether they write them. */
export function listAccesses(operations: readonly TxnOperation[]): ReturnType<typeof touchedBy> {
  return touchedBy({ kind: "txn", compares: [], then: operations, else: [] });
}

/** Converts the store's result of a transaction to that of a submission. */
export function toSubmitted(
  result: CommandResult,
  appliedIndex: LogIndex,
  timeMs: PartitionTimeMs = 0,
): Submitted | Failure {
  switch (result.kind) {
    case "txn": {
      const { succeeded, results } = result;
      return { ok: true, succeeded, results, appliedIndex, timeMs };
    }
    case "txn-too-large":
    case "range-too-large":
      return failure(
        "conflict",
        "none",
        "the command reads or writes more than fits in one log entry",
      );
    case "idempotency-table-full":
      return failure("overloaded", "none", "the partition's idempotency table is full");
    default:
      return failure("internal", "unknown", `unexpected result kind ${result.kind}`);
  }
}

/**
 * Retries a request until the timeout while it fails with `unavailable`. That is safe because a
 * proposal lost in a leader change was not applied.
 */
export async function retryUntilDeadline<Result extends { readonly ok: true }>(
  { clock, forward, timeoutMs }: SubmitOptions & { readonly clock: Clock },
  ask: (options: RequestOptions) => Promise<Result | Failure>,
): Promise<Result | Failure> {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  for (let leftMs = timeoutMs;; leftMs = deadlineMs - clock.monotonicMs()) {
    const result = await ask({ forward, timeoutMs: Math.max(1, leftMs) });
    if (result.ok || result.code !== "unavailable") return result;
    if (deadlineMs - clock.monotonicMs() <= RETRY_DELAY_MS) return result;
    await sleep(clock, RETRY_DELAY_MS);
  }
}
