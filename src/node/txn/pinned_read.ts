// Runs a transaction that names a snapshot: reads its keys from the pinned views of their
// partitions. The views never change, so the reads need no validation (invariant: pinned-views).

import { READ_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { listTxnKeys } from "../../store/commands/operations.ts";
import type { Key, RecordView, TxnCommand } from "../../store/types.ts";
import type { CrossPartitionTxnResponse, Failure, RequestOptions } from "../api/api_types.ts";
import type { KvService } from "../api/kv_service.ts";
import { toTxnResponse } from "./votes.ts";

/** Runs a transaction that has only `get` operations on a snapshot. */
export async function readPinned(
  service: Pick<KvService, "partitionOf" | "readMany">,
  command: TxnCommand,
  snapshotId: string,
  options: RequestOptions,
): Promise<CrossPartitionTxnResponse | Failure> {
  const keys = listTxnKeys(command);
  const parts = [...Map.groupBy(keys, (key) => service.partitionOf(key))];
  const sizeBytesMax = Math.floor(READ_SIZE_BYTES_MAX / parts.length);
  const reads = await Promise.all(
    parts.map(([partition, keys]) =>
      service.readMany(partition, { keys, ranges: [], snapshotId, sizeBytesMax }, options)
    ),
  );
  const records = new Map<Key, RecordView | undefined>();
  const applied = new Map<number, number>();
  let timeMs = Infinity;
  for (const [i, read] of reads.entries()) {
    if (!read.ok) return read;
    parts[i][1].forEach((key, at) => records.set(key, read.records[at]));
    applied.set(read.partition, read.appliedIndex);
    timeMs = Math.min(timeMs, read.timeMs);
  }
  const ordered = keys.map((key) => records.get(key));
  return toTxnResponse(true, { ok: true, records: ordered, applied, timeMs });
}
