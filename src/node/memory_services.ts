// Creates the components that keep a node within its memory limit.

import type { Platform } from "../platform/ports.ts";
import { CacheEviction } from "./cluster/caches/cache_eviction.ts";
import { MemoryPressureTracker } from "./cluster/health/memory_pressure.ts";
import type { NodeConfig } from "./config.ts";
import type { NodeDeps } from "./routing/node_deps.ts";
import { HistoryTrimming } from "./pressure/history_trimming.ts";
import { IdleMemoryReclaimer } from "./pressure/idle_memory_reclaimer.ts";
import { MemoryGuard } from "./pressure/memory_guard.ts";
import type { MemoryLedger } from "./memory_ledger.ts";

export interface MemoryServices {
  readonly memory: MemoryGuard;
  /** Exchanges the state of the memory with the other nodes. */
  readonly memoryUpdates: MemoryPressureTracker;
  readonly historyTrimming: HistoryTrimming;
  readonly cacheEviction: CacheEviction;
  readonly idleMemoryReclaimer: IdleMemoryReclaimer;
}

export function createMemoryServices(
  deps: NodeDeps,
  config: NodeConfig,
  { process, random }: Platform,
  ledger: MemoryLedger,
): MemoryServices {
  const { clock, hosting, log } = deps;
  const memory: MemoryGuard = new MemoryGuard({
    clock,
    log,
    process,
    ledger,
    hosting,
    tiering: config.tiering && hosting.tiering,
    hasFullFollower: (partition) => memoryUpdates.hasFullFollower(partition),
    caches: {
      isOn: () => cacheEviction.isOn(),
      measureBytes: () => cacheEviction.measureCacheBytes(),
      hasWaitingFollower: (partition) => memoryUpdates.hasWaitingFollower(partition),
    },
    makeRoom: () => historyTrimming.run(),
  });
  const memoryUpdates = new MemoryPressureTracker({ ...deps, memory });
  const historyTrimming = new HistoryTrimming({
    hosting,
    memory,
    hasShortFollower: (partition) => memoryUpdates.hasShortFollower(partition),
    hasFollowerAwaitingTrim: (partition) => memoryUpdates.hasFollowerAwaitingTrim(partition),
  });
  const isVoter = config.role === undefined;
  const cacheEviction = new CacheEviction({ ...deps, random, memory, isVoter });
  const idleMemoryReclaimer = new IdleMemoryReclaimer({ clock, process, hosting });
  return { memory, memoryUpdates, historyTrimming, cacheEviction, idleMemoryReclaimer };
}
