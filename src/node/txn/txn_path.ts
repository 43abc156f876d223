// Chooses how a transaction runs. Pure. `docs/internals/transactions.md` has a table of the paths.

import type { TxnCommand } from "../../store/types.ts";
import type { TxnMode } from "../api/api_types.ts";
import { comparesRecord } from "./read_only_txn.ts";

export type TxnPath =
  | "pinned-read"
  | "validated-read"
  | "single-entry"
  | "atomic-read"
  | "two-phase-commit";

export function chooseTxnPath(
  { compares, then }: TxnCommand,
  hasIdempotencyKey: boolean,
  { isSinglePartition, snapshotId, since, unlogged }: TxnMode,
): TxnPath {
  if (snapshotId !== undefined) return "pinned-read";
  const isRead = then.every(({ kind }) => kind === "get");
  // Only a log entry records a result for an idempotency key. Reads across partitions have none.
  const needsEntry = isSinglePartition && hasIdempotencyKey;
  if (since !== undefined || unlogged && isRead && !needsEntry) return "validated-read";
  if (isSinglePartition) return "single-entry";
  const needsOnlyRecords = compares.every((one) =>
    comparesRecord(one) && one.target !== "absentSince"
  );
  return isRead && needsOnlyRecords ? "atomic-read" : "two-phase-commit";
}
