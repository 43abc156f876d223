// The theme that checks TTLs and deadlines while leaders change and clocks are wrong.

import type { Fault } from "../faults/faults.ts";
import type { SimOptions } from "../schedule.ts";
import { drawClockMoves } from "./clocks/moves.ts";
import { contended, repeat, type Theme } from "./plot.ts";

/**
 * Keeps one clock wrong or drifting through elections and restarts, or moves all clocks. Requests are
 * so rare that partitions are idle in between, and some TTLs are longer than the run.
 */
export const wrongClock: Theme = (random, drawn) => {
  const { beginsOld: _, ...rest } = contended(random, drawn);
  const options: SimOptions = {
    ...rest,
    partitions: random.pick([1, 4]),
    clients: 2,
    operationsPerSecond: random.pick([6, 20]),
    expiringKeys: 8,
    longTtlChance: 0.3,
    mix: { get: 0, put: 0, putIfAbsent: 0, cas: 0, delete: 0, txn: 0, ttl: 1 },
    readers: { staleReaders: 0, watchers: 0, scanners: 0 },
    coordinators: 0,
    listAppenders: 0,
    listers: 0,
    cacheClients: 0,
    networkDelayMsMean: 1,
    safetyMs: 9000,
    clocks: { moves: [] },
  };
  const faults = repeat(random, options, 1200, (atMs): Fault[] => {
    const kind = random.pick(["transfer", "transfer", "crash", "crash-all"] as const);
    if (kind === "transfer") return [{ atMs, kind, to: random.int(3) }];
    if (kind === "crash") return [{ atMs, kind, node: random.int(3), downMs: random.int(3000) }];
    return [{ atMs, kind, power: false, downMs: random.int(2000) }];
  });
  const moving = random.stream("moves");
  if (moving.chance(0.5)) {
    // Only the workload that moves the clocks can judge TTLs.
    const mix = { ...options.mix, get: 1, put: 1, ttl: 0 };
    const clocks = { moves: drawClockMoves(moving, options.safetyMs) };
    const share = moving.pick([0, 0.3, 1]);
    const kept = faults.filter(() => moving.chance(share));
    return { options: { ...options, mix, clocks }, faults: kept };
  }
  const offsetMs = random.pick([-86_400_000, -3_600_000, -800, 800, 86_400_000]);
  const node = random.int(3);
  const jump: Fault = { atMs: 0, kind: "wall-jump", node, offsetMs };
  if (random.chance(0.5)) return { options, faults: [jump, ...faults] };
  // The error of a drifting leader would grow with its term, so the elections come late.
  const drift: Fault[] = [
    { atMs: 0, kind: "clock-rate", node, rate: random.pick([0.9, 1.1]) },
    { atMs: 1, kind: "transfer", to: node },
  ];
  const late = faults.filter(({ atMs }) => atMs > options.safetyMs / 2);
  return { options, faults: [...random.chance(0.5) ? [jump] : [], ...drift, ...late] };
};
