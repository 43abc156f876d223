// Measures a node's room for further data, in memory and on disk.

import { measureDebtBytes } from "../../base/disk_debt.ts";
import { CACHE_DATA_SHARE } from "../../base/limits.ts";
import { findUsableBytes, type Wal } from "../../wal/mod.ts";
import type { CacheEviction } from "../cluster/caches/cache_eviction.ts";
import { estimateSnapshotBytes, type HostedData } from "../hosting/hosted_replica.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";
import type { MemoryGuard } from "../pressure/memory_guard.ts";

interface MemoryRoomDeps {
  readonly hosting: ReplicaManager;
  readonly memory: MemoryGuard;
  readonly cacheEviction: Pick<CacheEviction, "isOn" | "measureCacheBytes">;
}

/**
 * Measures the memory for further data. Garbage, histories, cache entries and values that tiering
 * can move to disk count as free.
 */
export function measureMemoryRoom(
  { hosting, memory, cacheEviction }: MemoryRoomDeps,
): { memoryRoomBytes?: number; cacheBytes?: number; cacheRoomBytes?: number } {
  const { dataBytesMax } = memory;
  const cacheBytes = cacheEviction.isOn() ? cacheEviction.measureCacheBytes() : undefined;
  const cache = cacheBytes !== undefined && { cacheBytes };
  if (dataBytesMax === Infinity) return { ...cache };
  const isTiered = hosting.tiering.activation.state === "on";
  let keptBytes = isTiered ? 0 : -(cacheBytes ?? 0);
  for (const [, store] of hosting.stores()) {
    keptBytes += isTiered ? store.coldIndexBytes : store.dataBytes - store.coldBytes;
  }
  const cacheRoomBytes = Math.max(0, Math.floor(CACHE_DATA_SHARE * dataBytesMax - keptBytes));
  return { memoryRoomBytes: dataBytesMax - keptBytes, ...cache && { ...cache, cacheRoomBytes } };
}

/** Measures the disk space that data may still take before the node counts as full. */
export function measureDiskRoomBytes(wal: Wal): number {
  // The planner adds the replicas' current sizes, so an older count would offer their space again.
  wal.space.measure();
  return findUsableBytes(wal.space.roomBytes);
}

/** Measures the size of a replica's data in a snapshot and in value files. */
export function measureDiskBytes(hosted: HostedData): number {
  return estimateSnapshotBytes(hosted) + hosted.machine.store.coldBytes;
}

/** Measures the fraction of the usable disk space that the replicas and their cleaning take. */
export function measureDiskFill(hosting: ReplicaManager, wal: Wal): number {
  const sizes = [...hosting.all()].flatMap((one) =>
    one.kind === "data" ? measureDiskBytes(one) : []
  );
  const debtBytes = wal.space.isTiered ? wal.space.cleaningBytes : measureDebtBytes(sizes);
  const usedBytes = sizes.reduce((sum, bytes) => sum + bytes, debtBytes);
  const roomBytes = measureDiskRoomBytes(wal);
  return roomBytes <= 0 ? 1 : usedBytes / (usedBytes + roomBytes);
}
