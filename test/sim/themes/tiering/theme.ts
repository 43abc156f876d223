// The theme `tiering`: the main workload and an archive of old keys, on nodes whose memory holds
// almost none of the data.

import { DISK_FREE_BYTES_MIN } from "../../../../src/base/limits.ts";
import { drawFault, drawLosingFault, drawOperatorFault, type Fault } from "../../faults/faults.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimOptions } from "../../schedule.ts";
import type { Plot } from "../plot.ts";
import { listConstantKeys } from "./archive.ts";
import { drawDamage, withTiering } from "./options.ts";

const GENERAL_KINDS = [
  "crash",
  "power-cut",
  "crash-all",
  "stop",
  "pause",
  "isolate",
  "reset",
  "slow-sync",
  "sync-failure",
  "disk-full",
  "transfer",
] as const;

const SOLE_REPLICA_CHANCE = 0.1;

export function tieringTheme(random: SeededRandom, drawn: SimOptions): Plot {
  const base = drawOptions(random, drawn);
  const plot = withTiering(random.stream("tiering"), {
    options: base,
    faults: drawGeneralFaults(random.stream("faults"), base),
  });
  const archive = {
    keys: random.pick([12, 24, 48]),
    valueBytes: random.pick([40, 200, 900]),
    pinsViews: random.chance(0.3),
  };
  const { HISTORY_EVENTS_MAX: _, ...wholeHistory } = plot.options.limits!;
  const options: SimOptions = {
    ...plot.options,
    tiering: { ...plot.options.tiering!, archive },
    // Watchers need the whole history, which no budget may shorten. Only the archive is then cold.
    ...base.readers!.watchers > 0 && { limits: wholeHistory },
  };
  if (random.stream("sole replica").chance(SOLE_REPLICA_CHANCE)) {
    return drawSoleReplica(random, options);
  }
  const fullDisk = drawFullDisk(random.stream("full disk"), options);
  const losses = drawLosses(random.stream("losses"), options);
  return { options, faults: [...plot.faults, ...fullDisk, ...losses] };
}

/** Draws a single node, whose old values are damaged after its log has read and replaced them. */
function drawSoleReplica(random: SeededRandom, options: SimOptions): Plot {
  const faults: Fault[] = [];
  for (let atMs = 300; atMs < options.safetyMs; atMs += 1200 + random.int(800)) {
    faults.push({ atMs, kind: "checkpoint", node: 0, power: false, downMs: 0 });
    const damageMs = atMs + 200 + random.int(900);
    faults.push({ atMs: damageMs, kind: "damage-values", node: 0, how: "deleted", places: [] });
  }
  return { options: { ...options, nodes: 1, lostNode: -1 }, faults };
}

function drawOptions(random: SeededRandom, drawn: SimOptions): SimOptions {
  const { beginsOld: _, logWindowBytes: __, ...rest } = drawn;
  const partitions = random.pick([1, 1, 2]);
  return {
    ...rest,
    nodes: random.pick([3, 3, 3, 4]),
    spares: 0,
    partitions,
    clients: 3,
    keys: 6 + random.int(10),
    expiringKeys: 6,
    touchChance: 0.3,
    valueBytes: random.pick([24, 100, 400]),
    operationsPerSecond: 40,
    mix: { ...drawn.mix, txn: random.pick([0, 0.5]), ttl: random.pick([0, 1]) },
    readers: {
      scanners: random.int(2),
      staleReaders: random.int(2),
      watchers: random.chance(0.15) ? 1 : 0,
    },
    coordinators: 0,
    listAppenders: partitions > 1 ? random.int(2) : 0,
    listers: partitions > 1 ? random.int(2) : 0,
    tokens: false,
    networkDelayMsMean: Math.min(5, drawn.networkDelayMsMean),
    syncDelayMsMean: Math.min(5, drawn.syncDelayMsMean),
    splitChance: 0,
    snapshotLogBytes: random.pick([4, 16, 200]) * 1024,
    safetyMs: 1500 + random.int(1500),
    lostNode: -1,
    ...random.chance(0.4) && { logWindowBytes: 2048, segmentSizeBytes: 64 * 1024 },
    ...random.chance(0.2) && { compressionThresholdBytes: 64 },
    ...random.chance(0.08) && { beginsOld: true },
  };
}

function drawGeneralFaults(random: SeededRandom, options: SimOptions): Fault[] {
  const { nodes, partitions, safetyMs } = options;
  const scene = { nodes, partitions, skewed: 0 };
  const faults = Array.from({ length: 1 + random.int(3) }, () => {
    return drawFault(random, random.pick(GENERAL_KINDS), random.int(safetyMs), scene);
  });
  // With three nodes, no node is free to receive a replica.
  if (nodes === 3) return faults;
  const move = drawOperatorFault(random, "move", random.int(safetyMs), scene);
  return [...faults, { ...move, partition: 1 } as Fault];
}

/** Fills a disk, or leaves it so little beyond the reserve that eviction uses up the rest. */
function drawFullDisk(random: SeededRandom, { nodes, safetyMs }: SimOptions): Fault[] {
  if (!random.chance(0.3)) return [];
  return [{
    atMs: random.int(safetyMs),
    kind: "disk-full",
    node: random.int(nodes),
    freeBytes: random.pick([0, DISK_FREE_BYTES_MIN]) + random.pick([0, 4096, 16_384, 65_536]),
    durationMs: 300 + random.int(1500),
  }];
}

/** Draws faults that destroy data, as far as three replicas can survive them. */
function drawLosses(random: SeededRandom, options: SimOptions): Fault[] {
  const { nodes, safetyMs } = options;
  const victim = random.int(nodes);
  const loseReplicas = () =>
    drawLosingFault(random, random.pick(["wipe", "rot"] as const), random.int(safetyMs), victim);
  switch (random.int(8)) {
    case 0:
      return [loseReplicas()];
    case 1:
      return [loseReplicas(), ...drawDamage(random, victim, safetyMs)];
    case 2:
    case 3:
      return drawDamage(random, victim, safetyMs);
    case 4:
    case 5:
      return drawDamageEverywhere(random, options);
    default:
      return [];
  }
}

/** Flips bits on all nodes, in values that every replica has. Each value keeps one intact copy. */
function drawDamageEverywhere(random: SeededRandom, options: SimOptions): Fault[] {
  const { nodes, safetyMs, tiering } = options;
  const constant = listConstantKeys(tiering!.archive!);
  const atMs = random.int(safetyMs / 2 | 0);
  return Array.from({ length: nodes }, (_, node) => ({
    atMs: atMs + random.int(200),
    kind: "damage-values",
    node,
    how: "flip",
    places: Array.from({ length: 6 }, () => random.float()),
    keys: constant.filter((_, i) => (i + node) % nodes < 2),
  }));
}
