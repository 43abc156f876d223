// Themes that run the whole-API workload (`workloads/api/`).

import { drawFault, restrictToNodes } from "../faults/faults.ts";
import { drawLimits, GROWTH_LIMITS, RETENTION_LIMITS } from "../limits/ranges.ts";
import type { SimOptions } from "../schedule.ts";
import { drawApiOptions, GENERATED_ROUNDS, SCENARIOS } from "../workloads/api/options.ts";
import { copiesInMemory, spreadTransactions } from "./cross_partition.ts";
import { repeat, type Theme } from "./plot.ts";

/** Enough Redis clients on one group of keys that nodes offload commands and share lanes. */
const REDIS_CONTENTION = {
  groups: 1,
  clients: 5,
  pauseMs: 10,
  styles: ["pipeline", "multi", "watch", "eval", "blocking"],
  scenarios: [],
} as const;

/** Enough transactions on one group of keys that their deletes and TTLs share batches and locks. */
const TXN_CONTENTION = {
  groups: 1,
  clients: 5,
  pauseMs: 10,
  styles: ["txn", "atomic", "transact", "http-txn", "sdk-write"],
  families: ["string"],
} as const;

/** Duration of the workload in the theme `api-model`. Most wrong histories go wrong by then. */
const MODEL_SAFETY_MS = 1500;

/** Runs Redis commands and SDK calls of all kinds, with limits that ordinary requests reach. */
export const wholeApi: Theme = (random, drawn) => {
  const { beginsOld: _, ...rest } = drawn;
  const own = random.stream("whole-api");
  const isContended = own.stream("contention").chance(0.2);
  // The first theme aims a few kinds of faults at leaders. The second has all kinds, and moves.
  const { options, faults } = own.pick([spreadTransactions, copiesInMemory])(random, rest);
  const faultShare = own.pick([0, 0.5, 1, 1]);
  const { nodes, partitions } = options;
  const scene = { nodes, partitions, skewed: 0 };
  // Connection resets leave outcomes unknown while the node stays up.
  const resets = repeat(own, options, 600, (atMs) => [drawFault(own, "reset", atMs, scene)]);
  const api = { ...drawApiOptions(own.stream("api")), ...isContended && REDIS_CONTENTION };
  // Only a cluster with two nodes to spare can add two replicas to a partition at once.
  // With three partitions, one of those nodes gets several replicas.
  const growsReplication = nodes >= 5 && partitions >= 3 && own.stream("growth").chance(0.4);
  return {
    options: {
      ...options,
      // Disable the other workloads, which treat a tiny history or a full table as a failure.
      clients: 1,
      operationsPerSecond: 10,
      mix: { get: 1, put: 0.3, putIfAbsent: 0, cas: 0, delete: 0, txn: 0, ttl: 0 },
      keyedChance: 0,
      readers: { scanners: 0, staleReaders: 0, watchers: 0 },
      listAppenders: 0,
      listers: 0,
      cacheClients: 0,
      tokens: own.stream("tokens").chance(0.3),
      coordinators: 0,
      batchChance: 0,
      callsChance: 0,
      failingTxnChance: 0,
      partitions: Math.min(3, partitions),
      networkDelayMsMean: Math.min(5, options.networkDelayMsMean),
      syncDelayMsMean: Math.min(5, options.syncDelayMsMean),
      api: { ...api, ...growsReplication && { administers: true } },
      limits: {
        ...drawLimits(own.stream("limits")),
        ...api.outlastsRetention && RETENTION_LIMITS,
        ...growsReplication && GROWTH_LIMITS,
      },
      ...(own.chance(0.3) ? { compressionThresholdBytes: own.pick([32, 256]) } : {}),
    },
    faults: [...faults, ...resets].filter(() => own.chance(faultShare)),
  };
};

/** Runs `wholeApi` during a rolling upgrade from the serving floor. */
export const wholeApiUpgrade: Theme = (random, drawn) => {
  const { options, faults } = wholeApi(random, drawn);
  return { options: { ...options, beginsOld: true }, faults };
};

/** Runs the modelled requests of `wholeApi` and few of its programs, briefly and on three nodes, which is cheap. */
export const apiModel: Theme = (random, drawn) => {
  const { options: { limits, ...rest }, faults } = wholeApi(random, drawn);
  const own = random.stream("api-model");
  const options: SimOptions = {
    ...rest,
    nodes: 3,
    tokens: own.stream("tokens").chance(0.5),
    safetyMs: MODEL_SAFETY_MS,
    splitChance: 0,
    api: {
      ...rest.api!,
      ...own.stream("contention").chance(0.15) && TXN_CONTENTION,
      scenarios: own.chance(0.5) ? [own.pick(SCENARIOS)] : [],
      rounds: [
        ...own.stream("rounds").pick([[], [], ...GENERATED_ROUNDS.map((name) => [name])]),
        ...own.stream("offline-cache").chance(0.15) ? ["offline-cache"] as const : [],
      ],
      redisRounds: own.stream("databases").chance(0.2) ? ["databases"] : [],
      administers: false,
      restartsWhenIdle: false,
      outlastsRetention: false,
    },
    // Without shrunk limits, only a fault explains an error.
    ...own.chance(0.5) && { limits },
  };
  const kept = faults.filter(({ atMs, kind }) => atMs < MODEL_SAFETY_MS && kind !== "move");
  return { options, faults: kept.flatMap((fault) => restrictToNodes(fault, 3) ?? []) };
};
