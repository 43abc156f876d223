// Creates the components that keep a node within its memory limit.

import type { Platform } from "../platform/ports.ts";
import { CacheEviction } from "./cluster/caches/cache_eviction.ts";
import { PeerShortages } from "./cluster/health/peer_shortages.ts";
import type { NodeConfig } from "./config.ts";
import type { NodeDeps } from "./routing/node_deps.ts";
import { HistoryTrimming } from "./pressure/history_trimming.ts";
import { IdleMemoryReclaimer } from "./pressure/idle_memory_reclaimer.ts";
import { MemoryGuard } from "./pressure/memory_guard.ts";
import type { MemoryLedger } from "./memory_ledger.ts";

export interface MemoryServices {
  readonly memory: MemoryGuard;
  /** Exchanges the state of the memory with the other nodes. */
  readonly peerShortages: PeerShortages;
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
    containerBytes: config.containerBytes,
    hosting,
    tiering: config.tiering && hosting.tiering,
    hasFullFollower: (partition) => peerShortages.hasFullFollower(partition),
    caches: {
      isOn: () => cacheEviction.isOn(),
      measureBytes: () => cacheEviction.measureCacheBytes(),
      hasWaitingFollower: (partition) => peerShortages.hasWaitingFollower(partition),
    },
    makeRoom: () => historyTrimming.run(),
  });
  const peerShortages = new PeerShortages({ ...deps, memory });
  const historyTrimming = new HistoryTrimming({
    hosting,
    memory,
    hasShortFollower: (partition) => peerShortages.hasShortFollower(partition),
    hasFollowerAwaitingTrim: (partition) => peerShortages.hasFollowerAwaitingTrim(partition),
  });
  const isVoter = config.role === undefined;
  const cacheEviction = new CacheEviction({ ...deps, random, memory, isVoter });
  const idleMemoryReclaimer = new IdleMemoryReclaimer({ clock, process, hosting });
  return { memory, peerShortages, historyTrimming, cacheEviction, idleMemoryReclaimer };
}
