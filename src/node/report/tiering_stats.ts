// Samples the state of a node's tiered storage, for its metrics and its status report.

import type { TieringView } from "../api/api_types.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";
import type { TieringStats } from "../metrics.ts";

export function sampleTiering(hosting: ReplicaManager): TieringStats {
  const { activation, budget, valueStore } = hosting.tiering;
  const sums = { hotBytes: 0, indexBytes: 0, coldKeys: 0 };
  for (const [, store] of hosting.stores()) {
    sums.hotBytes += store.sizeBytes - store.coldIndexBytes;
    sums.indexBytes += store.coldIndexBytes;
    sums.coldKeys += store.cold?.size ?? 0;
  }
  return {
    state: activation.state,
    budgetBytes: budget.isLimited ? budget.sizeBytes : undefined,
    ...sums,
    values: valueStore.stats(),
  };
}

/** Returns the `tiering` field of a status, which a node without the flag or value files omits. */
export function describeTiering(hosting: ReplicaManager): { tiering?: TieringView } {
  const { state, budgetBytes, hotBytes, indexBytes, values } = sampleTiering(hosting);
  if (state === "off" && values.files === 0) return {};
  const { count, sumSeconds } = values.readDuration;
  const { liveBytes, fileBytes, coldReads, compactedBytes, repairs, damagedFiles } = values;
  return {
    tiering: {
      state,
      ...(budgetBytes === undefined ? {} : { budgetBytes }),
      hotBytes,
      indexBytes,
      coldBytes: liveBytes,
      fileBytes,
      coldReads,
      ...(count === 0 ? {} : { readMs: 1000 * sumSeconds / count }),
      compactedBytes,
      repairs,
      damagedFiles,
    },
  };
}
