// The theme `general`: swarm testing without a plot. A seed draws its topology, its workloads, its
// limits and disks, and its faults (`events.ts`), each from a random stream of its own.

import { drawClockMoves } from "../clocks/moves.ts";
import {
  drawGeneralLimits,
  drawTieringLimits,
  SCALED_DISK_LIMITS,
  SCALED_RETENTION_LIMITS,
} from "../../limits/ranges.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimOptions } from "../../schedule.ts";
import type { Volume } from "../../world/sim_node.ts";
import type { Plot } from "../plot.ts";
import {
  LASTING_WORKLOADS,
  type LastingName,
  type WorkloadName,
  WORKLOADS,
} from "../../workloads/table.ts";
import { drawEvents, type Kind } from "./events.ts";
import { drawSites, type Sites } from "./sites.ts";

/** The properties in which machines differ. */
export interface Machine {
  readonly zone?: string;
  readonly hasRedis: boolean;
  readonly volume: Volume;
}

export interface GeneralOptions {
  /** The founders, the machines that may be launched later, and the read replicas. */
  readonly machines: readonly Machine[];
  /** Where the machines and the clients are, unless all are in one room. */
  readonly sites?: Sites;
  /** Whether the founders have `--join` in addition to `--initial`. */
  readonly sharesFlags: boolean;
  /** The error with which all wall clocks start. A fault may correct it. */
  readonly bootOffsetMs: number;
  readonly workloads: readonly WorkloadName[];
  /** The kinds of clients that last for the whole run, each with its number of clients. */
  readonly lasting?: readonly (readonly [LastingName, number])[];
  /** Mean time between the bursts that no fault triggers. */
  readonly burstIntervalMs: number;
  /** Longest time by which a fault follows the bursts that it interrupts, if not the default. */
  readonly interruptMsMax?: number;
  /** Time scale of the gaps and durations of faults. It is at most `--dead-after`. */
  readonly paceMs: number;
  /** Number of bursts of each workload in what is left of the cluster after the faults. */
  readonly aftermathBursts: number;
}

/** The workloads whose TTLs assume that most clocks stay right. */
const TTL_WORKLOADS: readonly WorkloadName[] = ["deadlines", "flushes", "shared-keys"];
/** The workloads that show little without the cluster and the faults of their presets. */
const PRESET_WORKLOADS: readonly WorkloadName[] = [
  "hot-keys",
  "workers",
  "shared-connections",
  "racing-reads",
  "listings",
];
/** The workloads that write enough to fill a small disk. */
const LARGE_WORKLOADS: readonly WorkloadName[] = ["bulk", "heavy-tail"];
const SPARES = 3;
const LONG_DEAD_AFTER_MS = 20_000;
const CROWD_CHANCE = 0.15;
/** Probability that the founders start at the previous feature level, as in most real upgrades. */
const UPGRADE_CHANCE = 0.1;
const MiB = 1024 * 1024;

/** The part of the theme that a preset fixes. */
export interface Preset {
  /** The kinds of events. A kind that is listed twice is twice as likely. */
  readonly kinds?: readonly Kind[];
  readonly workloads?: readonly WorkloadName[];
  /** The numbers of founders to choose from. All of them then have a Redis port. */
  readonly founders?: readonly number[];
  readonly interruptMsMax?: number;
  readonly options?: Partial<SimOptions>;
}

/** Draws the lasting clients. Some seeds lack each kind, because its requests wake partitions. */
function drawLasting(random: SeededRandom, movesClocks: boolean): GeneralOptions["lasting"] {
  const names = (Object.keys(LASTING_WORKLOADS) as LastingName[])
    .filter((name) =>
      name === "lock-holders" ? random.chance(0.25) && !movesClocks : random.chance(0.8)
    );
  const crowded = random.chance(CROWD_CHANCE) ? random.int(names.length || 1) : undefined;
  // A lock's waiters poll, so each costs much more than a client that only listens.
  const drawCrowd = (name: LastingName) => name === "lock-holders" ? 6 : random.pick([8, 20, 40]);
  return names.map((name, i) => [name, i === crowded ? drawCrowd(name) : 1]);
}

export function generalTheme(random: SeededRandom, drawn: SimOptions, preset: Preset = {}): Plot {
  const shape = random.stream("topology");
  const founders = shape.pick(preset.founders ?? [1, 1, 1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 5, 6, 7]);
  const spares = SPARES + Math.max(0, 2 - founders);
  const readReplicas = shape.chance(0.15) ? 1 : 0;
  const zones = shape.pick([0, 0, 0, 2, 3]);
  const redisShare = preset.founders ? 1 : shape.pick([1, 0.5]);
  const isTiered = shape.chance(0.12);
  const load = random.stream("workloads");
  const movesClocks = random.stream("clocks").chance(0.12) && !preset.workloads;
  const names = (Object.keys(WORKLOADS) as WorkloadName[])
    .filter((name) => !PRESET_WORKLOADS.includes(name))
    .filter((name) => !movesClocks || !TTL_WORKLOADS.includes(name));
  const share = load.pick([0.25, 0.5, 0.75]);
  const workloads = preset.workloads ??
    [...new Set([load.pick(names), ...names.filter(() => load.chance(share))])];
  const writesMuch = workloads.some((name) => LARGE_WORKLOADS.includes(name));
  const disks = random.stream("disks");
  const bytesPerSecond = disks.pick([25e6, 125e6, 1e9]);
  // A tiered node reserves more space than a small disk has.
  const smallShare = isTiered ? 0 : disks.pick(writesMuch ? [0, 0.3, 0.3] : [0, 0, 0, 0.3]);
  const machines = Array.from({ length: founders + spares + readReplicas }, (_, i): Machine => ({
    ...zones > 0 && { zone: `z${i % zones}` },
    hasRedis: shape.chance(redisShare),
    volume: {
      bytesPerSecond,
      ...disks.chance(smallShare) && { sizeBytes: disks.pick([2.5, 3, 4]) * MiB },
    },
  }));
  // The presets depend on short delays.
  const isPreset = Object.keys(preset).length > 0;
  const sites = !isPreset && drawSites(random.stream("sites"), founders + spares, readReplicas);
  const general = {
    machines,
    ...sites && { sites },
    sharesFlags: shape.chance(0.5) || founders === 1,
    bootOffsetMs: shape.chance(0.12) ? shape.pick([-3_600_000, 3_600_000]) : 0,
    workloads,
    lasting: drawLasting(random.stream("lasting"), movesClocks),
    burstIntervalMs: load.pick([700, 2000, 6000]),
    ...preset.interruptMsMax && { interruptMsMax: preset.interruptMsMax },
    paceMs: shape.pick([2000, 2000, 4000, 4000, 8000]),
    aftermathBursts: load.pick([0, 1, 2]),
  };
  const limits = random.stream("limits");
  const { beginsOld: _, logWindowBytes, ...rest } = drawn;
  const options: SimOptions = {
    ...rest,
    nodes: founders + spares,
    spares,
    readReplicas,
    // Most faults need few partitions, and a run's CPU time grows with their number.
    partitions: shape.pick([1, 1, 2, 2, 2, 2, 2, 2, 3, 3, 3, 3, 4, 4, 8, 16]),
    replication: shape.pick([1, 3, 3, 3, 3, 3, 3, 3, 3, 5, 5]),
    // As with the default setting, a whole series of failures may pass before a member is dead.
    deadAfterMs: shape.chance(0.25) ? LONG_DEAD_AFTER_MS : general.paceMs,
    general,
    networkDelayMsMean: shape.pick([0.2, 1, 3]),
    splitChance: shape.pick([0, 0, 0.05]),
    syncDelayMsMean: disks.pick([0.1, 1, 5, 15]),
    snapshotLogBytes: limits.pick([16, 256, 256]) * 1024,
    ...logWindowBytes && { logWindowBytes },
    ...random.stream("upgrade").chance(UPGRADE_CHANCE) && { beginsOld: true },
    tokens: false,
    lostNode: -1,
    limits: {
      ...isTiered && drawTieringLimits(limits),
      ...drawGeneralLimits(limits),
      ...SCALED_DISK_LIMITS,
      // The collections of the workloads are then too large for a node without a replica.
      ...limits.chance(0.5) && { REDIS_SMALL_COLLECTION_BYTES: 512, REDIS_EXCERPT_EXTENSIONS: 0 },
      ...!writesMuch && SCALED_RETENTION_LIMITS,
    },
    ...isTiered && { tiering: { budgetsBytes: [1, 12_000, null], readDelayMsMean: 0.2 } },
    ...preset.options,
  };
  const { faults, durationMs } = drawEvents(random.stream("faults"), options, preset.kinds);
  const moving = random.stream("clock moves");
  const clocks = movesClocks &&
    faults.every(({ kind }) => kind !== "wall-jump" && kind !== "clock-rate") &&
    { clocks: { moves: drawClockMoves(moving, durationMs) } };
  return { options: { ...options, ...clocks, safetyMs: durationMs }, faults };
}
