// The theme `eviction`: clients write several times the nodes' memory into a cache, beside the usual
// workloads, whose keys are durable.

import { drawFault, type Fault } from "../faults.ts";
import { drawEvictionLimits } from "../limits/ranges.ts";
import type { SeededRandom } from "../random.ts";
import type { SimOptions } from "../schedule.ts";
import type { Plot } from "../themes.ts";

export interface EvictionOptions {
  /** Memory limit of each voter. Read replicas have none. */
  readonly memoryMaxBytes: readonly number[];
  readonly policy: "allkeys-lru" | "volatile-lru";
  readonly writers: number;
  /** Size of the largest value. */
  readonly valueBytes: number;
  /** Time at which a second prefix becomes a cache. */
  readonly lateRuleMs: number;
}

const KiB = 1024;
/** A memory limit that the run's data never comes near. */
const AMPLE_BYTES = 64 * 1024 * KiB;
const FAULT_KINDS = [
  ...["crash", "power-cut", "crash-all", "stop", "pause", "isolate", "isolate"] as const,
  ...["slow-link", "reset", "slow-sync", "snapshot", "transfer", "transfer"] as const,
];

export function evictionTheme(random: SeededRandom, drawn: SimOptions): Plot {
  const { beginsOld: _, ...rest } = drawn;
  const partitions = random.pick([1, 2, 3]);
  const safetyMs = 2000 + random.int(2000);
  const smallBytes = random.chance(0.1) ? AMPLE_BYTES : random.pick([512, 768]) * KiB;
  // A node that was down receives all that the others have kept. With much more, its open heap
  // pages alone would exceed these tiny limits, because the largest page size cannot shrink.
  const otherBytes = smallBytes * random.pick([1, 1, 1.5]);
  const eviction: EvictionOptions = {
    memoryMaxBytes: [smallBytes, otherBytes, otherBytes],
    policy: random.pick(["allkeys-lru", "volatile-lru"]),
    writers: random.pick([2, 4, 6]),
    valueBytes: random.pick([8, 16]) * KiB,
    lateRuleMs: random.int(safetyMs),
  };
  const options: SimOptions = {
    ...rest,
    nodes: 3,
    spares: 0,
    partitions,
    clients: 2,
    operationsPerSecond: 20,
    // A watcher needs the whole history, which a shortage trims.
    readers: { scanners: random.int(2), staleReaders: random.int(2), watchers: 0 },
    coordinators: random.int(2),
    tokens: false,
    networkDelayMsMean: Math.min(5, drawn.networkDelayMsMean),
    syncDelayMsMean: Math.min(5, drawn.syncDelayMsMean),
    splitChance: 0,
    snapshotLogBytes: random.pick([200, 1024]) * KiB,
    safetyMs,
    lostNode: -1,
    limits: drawEvictionLimits(random),
    eviction,
  };
  const scene = { nodes: 3, partitions, skewed: 0 };
  const faults: Fault[] = Array.from({ length: random.pick([0, 1, 3, 5]) }, () => {
    return drawFault(random, random.pick(FAULT_KINDS), random.int(safetyMs), scene);
  });
  return { options, faults };
}
