// Counts what cleaning needs and frees, from the sizes of the replicas and files. Pure.

import { measureDebtBytes } from "../base/disk_debt.ts";
import { VALUE_FILE_BYTES_MAX } from "../base/limits.ts";

/** The value files' account. */
export interface ValueAccount {
  /** Size of the files, including the bytes that are still buffered. */
  readonly fileBytes: number;
  readonly bufferedBytes: number;
  /** Size of the entries that are still in use. Compaction frees the rest. */
  readonly liveBytes: number;
}

/** The sizes of a replica's snapshots. */
export interface ReplicaSpace {
  /** Size of the latest snapshot, or 0 if there is none. */
  readonly lastBytes: number;
  /** Estimated size of a snapshot taken now. */
  readonly nextBytes: number;
}

/** The values that change only with a count. `space_ledger.ts` defines them. */
export interface SpaceCount {
  readonly dataBytes: number;
  /** The value files, if the node has or creates any. */
  readonly values: ValueAccount | undefined;
  readonly debtBytes: number;
  /** Free space after cleaning. */
  readonly cleanBytes: number;
  readonly cleaningBytes: number;
  readonly slackBytes: number;
}

/** Counts a disk whose free space, WAL, snapshots and value files add up to `capacityBytes`. */
export function countSpace(
  capacityBytes: number,
  logBytes: number,
  replicas: readonly ReplicaSpace[],
  values: ValueAccount | undefined,
): SpaceCount {
  const valueBytes = values?.fileBytes ?? 0;
  const compactionBytes = values === undefined ? 0 : VALUE_FILE_BYTES_MAX;
  let [dataBytes, keptBytes, growthBytes] = [valueBytes, valueBytes, 0];
  for (const { lastBytes, nextBytes } of replicas) {
    dataBytes += nextBytes;
    keptBytes += lastBytes;
    growthBytes += Math.max(0, nextBytes - lastBytes);
  }
  const overlapBytes = measureDebtBytes(
    replicas.map(({ lastBytes, nextBytes }) => Math.min(lastBytes, nextBytes)),
  );
  const cleaningBytes = growthBytes + overlapBytes + compactionBytes;
  return {
    dataBytes,
    values,
    debtBytes: measureDebtBytes(replicas.map(({ nextBytes }) => nextBytes)) + compactionBytes,
    cleanBytes: capacityBytes - dataBytes,
    cleaningBytes,
    slackBytes: capacityBytes - logBytes - keptBytes - cleaningBytes,
  };
}
