// Measures a node's room for further data, and reads it from a report for the planner.

import { measureDebtBytes } from "../../base/disk_debt.ts";
import { CACHE_DATA_SHARE, LEADER_DISK_FREE_BYTES_MIN } from "../../base/limits.ts";
import type { MemberCapacity } from "../../partition/mod.ts";
import type { Wal } from "../../wal/mod.ts";
import type { CacheEviction } from "../cluster/cache_eviction.ts";
import { estimateSnapshotBytes, type HostedData } from "../hosting/hosted_replica.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";
import type { MemoryGuard } from "../pressure/memory_guard.ts";
import type { NodeReport } from "./node_report.ts";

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
): Pick<NodeReport, "memoryRoomBytes" | "cacheBytes" | "cacheRoomBytes"> {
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
  return wal.measureSpareBytes() - wal.extraReserveBytes - LEADER_DISK_FREE_BYTES_MIN;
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
  const usedBytes = sizes.reduce((sum, bytes) => sum + bytes, measureDebtBytes(sizes));
  const roomBytes = measureDiskRoomBytes(wal);
  return roomBytes <= 0 ? 1 : usedBytes / (usedBytes + roomBytes);
}

/** Returns what a member's report says of its space. */
export function readCapacity(report: Omit<NodeReport, "happenings" | "changes">): MemberCapacity {
  const { cacheBytes, diskFreeBytes, memoryRoomBytes, tiering } = report;
  const replicas = new Map(report.replicas.map((
    { partition, keys = 0, dataBytes = 0, diskBytes = dataBytes, coldIndexBytes },
  ) => [partition, { keys, dataBytes, diskBytes, coldIndexBytes }]));
  // An older version reports only its free space, of which cleaning needs a part.
  const debtBytes = measureDebtBytes(replicas.values().map(({ diskBytes }) => diskBytes));
  const diskRoomBytes = report.diskRoomBytes ??
    diskFreeBytes - debtBytes - LEADER_DISK_FREE_BYTES_MIN;
  return {
    memoryRoomBytes,
    diskRoomBytes,
    cacheBytes,
    isTiered: tiering?.state === "on",
    replicas,
  };
}
