// Themes that run transactions and client-side caches across partitions under frequent faults.

import {
  drawFault,
  drawOperatorFault,
  type Fault,
  REPEATED_KINDS,
  type Target,
} from "../faults/faults.ts";
import type { SimOptions } from "../schedule.ts";
import { lateFrames, repeat, type Theme } from "./plot.ts";

/** The request timeout of a real node. */
const DEFAULT_TIMEOUT_MS = 5000;

/** Runs cross-partition transactions while coordinators crash, replicas move and leaders change. */
export const spreadTransactions: Theme = (random, drawn) => {
  const shape: SimOptions = {
    ...drawn,
    nodes: random.pick([3, 3, 5]),
    spares: 0,
    partitions: random.pick([2, 3, 8]),
    clients: 2,
    operationsPerSecond: 30,
    listAppenders: random.pick([2, 4, 8]),
    listers: 1,
    networkDelayMsMean: random.pick([0.2, 1, 5, 20]),
    syncDelayMsMean: random.pick([0.1, 1, 5, 20]),
    snapshotLogBytes: random.pick([8, 48, 200]) * 1024,
    lostNode: -1,
  };
  // On slow links, the usual timeout has no room for both a wait for locks and the pause of a cut.
  const listAppendTimeoutMs = shape.networkDelayMsMean > 5 ? DEFAULT_TIMEOUT_MS : undefined;
  const options = { ...shape, listAppendTimeoutMs };
  const faults = repeat(random, options, random.pick([200, 500, 1000]), (atMs): Fault[] => {
    const node = random.int(options.nodes);
    const leader: Target = { leaderOf: 1 + random.int(options.partitions) };
    const durationMs = 100 + random.int(1500);
    switch (random.int(8)) {
      case 0:
      case 1:
        return [{ atMs, kind: "crash", node, downMs: 20 + random.int(1500) }];
      case 2:
        return [{ atMs, kind: "crash", node: leader, downMs: 20 + random.int(300) }];
      case 3:
        return [{ atMs, kind: "pause", node, durationMs }];
      case 4: {
        const lost = random.pick(["sent", "received", "both"] as const);
        return [{
          atMs,
          kind: "isolate",
          node: random.chance(0.5) ? leader : node,
          lost,
          durationMs,
        }];
      }
      case 5:
        return [{ atMs, kind: "transfer", to: node }];
      case 6:
        return [{ atMs, kind: "snapshot", node }];
      default:
        return [{ atMs, kind: "power-cut", node, downMs: 10 + random.int(300), silent: false }];
    }
  });
  const late = random.chance(0.3) ? lateFrames(random, options) : [];
  const { nodes, partitions } = options;
  // With three nodes, no node is free to receive a replica.
  const moves = nodes === 3 ? [] : repeat(random, options, 700, (atMs) => [
    drawOperatorFault(random, "move", atMs, { nodes, partitions, skewed: 0 }),
  ]);
  return { options, faults: [...late, ...faults, ...moves] };
};

/** Runs client-side caches through leader changes, replica moves, expiry and range deletions. */
export const copiesInMemory: Theme = (random, drawn) => {
  const { beginsOld: _, ...rest } = drawn;
  const options: SimOptions = {
    ...rest,
    nodes: random.pick([3, 4, 5]),
    spares: 0,
    partitions: random.pick([1, 2, 8]),
    cacheClients: 2,
    listAppenders: random.pick([0, 2]),
    snapshotLogBytes: random.pick([8, 48, 200]) * 1024,
    lostNode: -1,
  };
  const { nodes, partitions } = options;
  const scene = { nodes, partitions, skewed: random.int(nodes) };
  const faults = repeat(random, options, random.pick([200, 500, 1000]), (atMs) => {
    // With three nodes, no node is free to receive a replica.
    if (nodes > 3 && random.chance(0.2)) return [drawOperatorFault(random, "move", atMs, scene)];
    return [drawFault(random, random.pick(REPEATED_KINDS), atMs, scene)];
  });
  return { options, faults };
};

/**
 * Combines cross-partition transactions and client-side caches with coordinator crashes, rolling
 * disk replacement, and syncs that lag by more than the in-memory log window.
 */
export const everythingAtOnce: Theme = (random, drawn) => {
  const { options, faults } = spreadTransactions(random, drawn);
  const replaced = Array.from({ length: 3 }, (_, node): Fault => {
    return { atMs: random.int(1000), kind: "replace", node, downMs: 10 + random.int(300) };
  });
  const late = repeat(random, options, 700, (atMs): Fault[] => {
    const node: Target = random.chance(0.7)
      ? { leaderOf: 1 + random.int(options.partitions) }
      : random.int(options.nodes);
    const delayMs = 50 + random.int(500);
    return [{ atMs, kind: "slow-sync", node, delayMs, durationMs: 300 + random.int(900) }];
  });
  return {
    options: {
      ...options,
      cacheClients: 1,
      // Limit contention and latency, or the transactions may not finish before the run's deadline.
      listAppenders: Math.min(4, options.listAppenders ?? 0),
      partitions: Math.min(3, options.partitions),
      networkDelayMsMean: Math.min(5, options.networkDelayMsMean),
      syncDelayMsMean: Math.min(5, options.syncDelayMsMean),
      logWindowBytes: random.pick([2, 8, 32]) * 1024,
    },
    faults: [...replaced, ...late, ...faults],
  };
};
