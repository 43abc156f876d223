// Samples the state of a node's tiered storage, for its metrics and its status report.

import type { ValueStats } from "../../values/mod.ts";
import type { TieringView } from "../api_types.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";
import type { TieringState } from "../hosting/tiering/activation.ts";

export interface TieringStats {
  readonly state: TieringState;
  /** Size of the data in memory beyond which values move to disk. Undefined if tiering is off. */
  readonly budgetBytes: number | undefined;
  /** Memory of the stores, without their cold indexes. */
  readonly hotBytes: number;
  /** Memory of the cold indexes. */
  readonly indexBytes: number;
  readonly coldKeys: number;
  readonly values: ValueStats;
}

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
