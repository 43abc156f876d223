// Frees memory by trimming the watch history of the partitions that this node leads, when this node
// or a follower is short of memory. Trimming starts before writes have to be rejected (invariant:
// release-memory-before-rejecting). The longest histories are halved first, so that watchers and
// backups keep as much as fits.

import {
  HISTORY_BYTES_SHORT,
  MEMORY_RESUME_SHARE,
  MEMORY_SHORT_SHARE,
  PARTITION_FILL_MAX,
  TRIMS_BEGUN_MAX,
} from "../../base/limits.ts";
import type { PartitionId } from "../../base/ids.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";
import type { MemoryGuard } from "./memory_guard.ts";

interface HistoryTrimmingDeps {
  readonly hosting: ReplicaManager;
  readonly memory: MemoryGuard;
  /** Returns whether another replica of the partition is on a node that is short of memory. */
  readonly hasShortFollower: (partition: PartitionId) => boolean;
  /** Returns whether another replica of the partition delays writes for its stores' size. */
  readonly hasFollowerAwaitingTrim: (partition: PartitionId) => boolean;
}

export class HistoryTrimming {
  readonly #deps: HistoryTrimmingDeps;

  constructor(deps: HistoryTrimmingDeps) {
    this.#deps = deps;
  }

  /** Runs one trimming pass. Call repeatedly while any node is short of memory. */
  run(): void {
    const { hosting, memory, hasShortFollower, hasFollowerAwaitingTrim } = this.#deps;
    let started = 0;
    let shortBytes = HISTORY_BYTES_SHORT;
    for (const [partition, store] of hosting.stores()) {
      if (!hosting.data(partition)?.replica.isLeader) continue;
      shortBytes = Math.max(shortBytes, Math.ceil(store.historicValueBytes / 2));
    }
    for (const [partition, store] of hosting.stores()) {
      const fill = Math.max(memory.memoryFill, store.fill / PARTITION_FILL_MAX);
      const isTight = fill >= MEMORY_RESUME_SHARE || hasShortFollower(partition);
      if (!isTight && fill < MEMORY_SHORT_SHARE && !hasFollowerAwaitingTrim(partition)) continue;
      const { data } = hosting.data(partition) ?? {};
      if (data?.trimHistory(isTight ? 0 : shortBytes) && ++started === TRIMS_BEGUN_MAX) {
        return;
      }
    }
  }
}
