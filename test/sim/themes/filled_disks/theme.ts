// The theme `filled-disks`: the data grows until the cluster rejects it, and an operator applies one
// remedy of the manual. All disk limits have 1/256 of their size, so that a disk of 4 MiB stands for
// 1 GiB, and a partition is often larger than the minimum room.

import { SCALED_DISK_LIMITS } from "../../limits/ranges.ts";
import type { SimOptions } from "../../schedule.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { Plot } from "../plot.ts";

export const REMEDIES = ["delete", "expire", "flush", "add-nodes", "replace-disks"] as const;
export type Remedy = typeof REMEDIES[number];

export interface FillingOptions {
  /** The size of each initial node's disk. */
  readonly disksBytes: readonly number[];
  /** Whether these disks are folders of one file system, which has the sum of their sizes. */
  readonly isShared?: boolean;
  /** Whether the operator deletes more if the other nodes have taken the space for a snapshot. */
  readonly deletesUntilHealthy?: boolean;
  /** Interval at which the file systems report deleted space as free. By default, that is at once. */
  readonly commitMs?: number;
  /** Space that another program takes for each byte of data. */
  readonly foreignPerByte?: number;
  readonly valueBytes: number;
  readonly remedy: Remedy;
  /** Lifetime of the keys that expire, which must outlast the growth. */
  readonly ttlSeconds?: number;
  /** Whether the writers never pause. */
  readonly isFlooded?: boolean;
  readonly isTiered?: boolean;
  /** Whether clients shorten some values while the cluster is full, as consumers do. */
  readonly drains?: boolean;
  /** Size of the result that workers add to each value, for as long as that is admitted. */
  readonly resultBytes?: number;
  /** Whether a node joins the full cluster with a disk that is too small for its share. */
  readonly addsSmallDisk?: boolean;
  /** Whether another program takes every free byte of the full disks. */
  readonly isHogged: boolean;
  /** Whether all nodes restart once they are full. */
  readonly restarts: boolean;
  /** The node that loses power, at this disk call after the start of the remedy. */
  readonly powerCut?: { readonly node: number; readonly call: number };
}

const KiB = 1024;
const MiB = 1024 * KiB;
const SCALED_VALUE_LIMITS = { VALUE_FILE_BYTES_MIN: 32 * KiB, VALUE_FILE_BYTES_MAX: 128 * KiB };

/** Returns the options of a run that fills the disks as `filling` says. */
export function withFilling(
  drawn: SimOptions,
  partitions: number,
  filling: FillingOptions,
): SimOptions {
  const nodes = filling.disksBytes.length;
  return {
    ...drawn,
    nodes,
    spares: 0,
    partitions,
    replication: Math.min(3, nodes),
    deadAfterMs: 20_000,
    networkDelayMsMean: 0.2,
    syncDelayMsMean: Math.min(1, drawn.syncDelayMsMean),
    snapshotLogBytes: 256 * KiB,
    splitChance: 0,
    beginsOld: false,
    tokens: false,
    lostNode: -1,
    limits: { ...SCALED_DISK_LIMITS, WAL_START_SEGMENT_BYTES: 64 * KiB, ...SCALED_VALUE_LIMITS },
    fleet: { places: filling.disksBytes.map(() => ({})), steps: [] },
    filling,
  };
}

export function filledDisks(random: SeededRandom, drawn: SimOptions): Plot {
  const remedy = random.pick(REMEDIES);
  const movesData = remedy === "add-nodes" || remedy === "replace-disks";
  const nodes = movesData ? 3 : random.pick([1, 3, 3]);
  const isUnequal = random.chance(0.5);
  const sizeBytes = () => Math.round(random.between(4, 7) * MiB);
  const commonBytes = sizeBytes();
  const isHogged = remedy === "flush" && random.chance(0.5);
  const losesPower = random.chance(0.6);
  const filling: FillingOptions = {
    disksBytes: Array.from({ length: nodes }, () => isUnequal ? sizeBytes() : commonBytes),
    valueBytes: random.pick([4, 8]) * KiB,
    remedy,
    isHogged,
    restarts: random.chance(0.4),
    ...losesPower && { powerCut: { node: random.int(nodes), call: 1 + random.int(60) } },
    isFlooded: random.chance(0.3),
    isTiered: random.chance(0.3),
    drains: true,
  };
  const addsSmallDisk = remedy !== "replace-disks" && nodes > 1 && !isHogged && random.chance(0.4);
  const partitions = random.pick([1, 2, 4]);
  const extra = random.stream("file systems");
  const fileSystems = {
    commitMs: extra.pick([0, 0, 5000, 30_000]),
    isShared: extra.chance(0.3) && nodes > 1 && !movesData && !isHogged,
    foreignPerByte: extra.pick([0, 0, 0, 3]),
  };
  // A smaller follower may lack the space for the data that it has missed, whatever workers add.
  const resultBytes = isUnequal && nodes > 1 ? 0 : random.stream("workers").pick([0, 200, 3000]);
  const deletesUntilHealthy = fileSystems.isShared;
  const whole = { ...filling, ...fileSystems, deletesUntilHealthy, addsSmallDisk, resultBytes };
  const options = withFilling(drawn, partitions, whole);
  return { options, faults: [] };
}
