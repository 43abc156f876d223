// What the other members have reported about the speed of their disks. A leader slows a group's
// writes for a lagging follower, unless that follower's disk is the bottleneck: it would never
// catch up permanently, and clients would be served worse than if its node were down.

import type { Wal } from "../../wal/mod.ts";

/** Fraction of this node's rate below which a saturated disk counts as slower. */
const SLOWER_SHARE = 2 / 3;

export interface DiskReport {
  readonly slowDisk?: true;
  readonly stalledDisk?: true;
  /** Whether the node lacks the disk space for a write. */
  readonly fullDisk?: true;
  /** Rate at which the disk was saturated recently, if it was. */
  readonly saturatedBytesPerSecond?: number;
}

export type OwnDisk = Pick<
  Wal,
  "diskSlow" | "diskStalled" | "diskFull" | "saturatedBytesPerSecond"
>;

/** The reason why a disk cannot take a write. */
export type DiskFault = "stalled" | "full";

/** Returns why a disk cannot take a write, if it cannot (invariant: only-working-voters-count). */
export function findDiskFault(
  isStalled: boolean | undefined,
  isFull: boolean | undefined,
): DiskFault | undefined {
  return isStalled ? "stalled" : isFull ? "full" : undefined;
}

/** Returns the report that this node gives of its disk. */
export function reportDisk(
  { diskSlow, diskStalled, diskFull, saturatedBytesPerSecond }: OwnDisk,
): DiskReport {
  return {
    ...(diskSlow || diskStalled ? { slowDisk: true } : {}),
    ...(diskStalled ? { stalledDisk: true } : {}),
    ...(diskFull ? { fullDisk: true } : {}),
    ...(saturatedBytesPerSecond === undefined ? {} : { saturatedBytesPerSecond }),
  };
}

/** Returns whether a disk is its node's bottleneck, and this node's own disk is clearly faster. */
export function isSlowerDisk(other: DiskReport | undefined, own: OwnDisk): boolean {
  if (other?.slowDisk === true && !own.diskSlow) return true;
  const bytesPerSecond = other?.saturatedBytesPerSecond;
  return typeof bytesPerSecond === "number" &&
    bytesPerSecond < SLOWER_SHARE * (own.saturatedBytesPerSecond ?? Infinity);
}
