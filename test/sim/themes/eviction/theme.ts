// The theme `eviction`: clients write several times the nodes' memory into a cache, beside the usual
// workloads, whose keys are durable.

import { drawFault, type Fault } from "../../faults/faults.ts";
import { drawEvictionLimits } from "../../limits/ranges.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimOptions } from "../../schedule.ts";
import type { Plot } from "../plot.ts";
import { withTiering } from "../tiering/options.ts";

export interface EvictionOptions {
  /** Memory limit of each voter. Read replicas have none. */
  readonly memoryMaxBytes: readonly number[];
  readonly policy: "allkeys-lru" | "volatile-lru";
  readonly writers: number;
  /** Size of the largest value. */
  readonly valueBytes: number;
  /** Time at which a second prefix becomes a cache. */
  readonly lateRuleMs: number;
  /** The time at which a third prefix stops being a cache, and the policy that it gets. */
  readonly withdrawal?: { readonly atMs: number; readonly policy: "noeviction" | null };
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
  const own = random.stream("variant");
  const variant = own.pick([undefined, withdrawRule, withdrawRule, loseNode, withTiering]);
  return variant?.(own, { options, faults }) ?? { options, faults };
}

/** Returns the options with more voters, so that some of them have no replica of a partition. */
function withVoters(options: SimOptions, nodes: number): SimOptions {
  const eviction = options.eviction!;
  const memoryMaxBytes = Array.from({ length: nodes }, () => eviction.memoryMaxBytes[0]);
  return { ...options, nodes, eviction: { ...eviction, memoryMaxBytes } };
}

/** Withdraws a rule while two of five nodes, which may hold a partition's majority, are cut off. */
function withdrawRule(random: SeededRandom, plot: Plot): Plot {
  const { eviction, limits: { CACHE_RULES_MAX: _, ...limits } = {}, ...rest } = withVoters(
    plot.options,
    5,
  );
  const atMs = random.int(500);
  const first = random.int(5);
  const left = [first, (first + 1 + random.int(4)) % 5];
  const withdrawal = { atMs: atMs + 200, policy: random.pick(["noeviction", null] as const) };
  return {
    options: { ...rest, limits, safetyMs: 5000, eviction: { ...eviction!, withdrawal } },
    faults: [...plot.faults, { atMs, kind: "partition", left, durationMs: 4000 }],
  };
}

/** Destroys one of four nodes, so that the others must make room for its replicas. */
function loseNode(random: SeededRandom, { options, faults }: Plot): Plot {
  return { options: { ...withVoters(options, 4), lostNode: random.int(4) }, faults };
}
