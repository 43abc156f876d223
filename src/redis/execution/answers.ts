// What is asked of partitions as operations of the store, and what their answers say.

import type { LogIndex } from "../../base/ids.ts";
import type { Failure, ForwardMode, NodeService, RequestOptions } from "../../node/service.ts";
import type { Clock, Random } from "../../platform/ports.ts";
import { commandValueLength, touchedBy } from "../../store/mod.ts";
import type {
  CommandResult,
  Key,
  PartitionTimeMs,
  TxnOperation,
  TxnOperationResult,
} from "../../store/types.ts";

/** The outcome of operations that were asked for together. */
export type KeyspaceAnswer = Done | Failure;

export interface Done {
  readonly ok: true;
  /** False: a comparison did not hold, and nothing was done. */
  readonly succeeded: boolean;
  /** One for each operation, in order. */
  readonly results: readonly TxnOperationResult[];
  /** Where the partition's log had it. */
  readonly appliedIndex: LogIndex;
  /** Partition time. */
  readonly timeMs: PartitionTimeMs;
}

export interface KeyspaceOptions {
  readonly service: NodeService;
  readonly clock: Clock;
  readonly random: Random;
  /** Whether the node may ask others; if not, what it does not lead is `not-leader`. */
  readonly forward: ForwardMode;
  readonly timeoutMs: number;
}

/** Between two attempts while leaders change. */
const AGAIN_MS = 10;

/** Refusals that are due to the operation itself, not to the cluster's state. */
const OWN_FAULTS: ReadonlySet<string> = new Set(["feature-level", "conflict", "read-too-large"]);

/** Whether the other submissions may succeed though this one failed. */
export function isOwnFault({ outcome, code }: Failure): boolean {
  return outcome === "none" && OWN_FAULTS.has(code);
}

export function isRead(operation: TxnOperation): boolean {
  return operation.kind === "get";
}

/** Whether an operation that was carried out has changed its key. */
export function hasEffect(result: TxnOperationResult): boolean {
  switch (result.kind) {
    case "get":
    case "failed":
    case "skipped":
      return false;
    case "delete":
      return result.deleted;
    case "touch":
      return result.touched;
    default:
      return true;
  }
}

/** Bytes that an operation brings into the log. */
export function sizeBytesOf(operation: TxnOperation): number {
  if ("value" in operation) return commandValueLength(operation.value);
  if ("edits" in operation) return operation.edits.length;
  return "bytes" in operation ? operation.bytes.length : 0;
}

/** Whether operations concern one of the keys. */
export function touches(operations: readonly TxnOperation[], keys: readonly Key[]): boolean {
  return touchedBy({ kind: "txn", compares: [], then: operations, else: [] })
    .some(({ start }) => keys.includes(start));
}

/** What a transaction's answer says of its operations. */
export function doneOf(
  result: CommandResult,
  appliedIndex: LogIndex,
  timeMs: PartitionTimeMs = 0,
): KeyspaceAnswer {
  switch (result.kind) {
    case "txn": {
      const { succeeded, results } = result;
      return { ok: true, succeeded, results, appliedIndex, timeMs };
    }
    case "txn-too-large":
    case "range-too-large":
      return {
        ok: false,
        code: "conflict",
        outcome: "none",
        detail: "the command reads or writes more than one entry may",
      };
    case "idempotency-table-full":
      return {
        ok: false,
        code: "overloaded",
        outcome: "none",
        detail: "the partition remembers too many outcomes",
      };
    default:
      return {
        ok: false,
        code: "internal",
        outcome: "unknown",
        detail: `the answer was ${result.kind}`,
      };
  }
}

/** Asks again while leaders change: what went with an old one was not done, and may be now. */
export async function persist<Answer extends { readonly ok: true }>(
  { clock, forward }: KeyspaceOptions,
  timeoutMs: number,
  ask: (options: RequestOptions) => Promise<Answer | Failure>,
): Promise<Answer | Failure> {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  for (let leftMs = timeoutMs;; leftMs = deadlineMs - clock.monotonicMs()) {
    const answer = await ask({ forward, timeoutMs: Math.max(1, leftMs) });
    if (answer.ok || answer.code !== "unavailable" || leftMs <= AGAIN_MS) return answer;
    await new Promise<void>((resolve) => clock.setTimer(AGAIN_MS, resolve));
  }
}
