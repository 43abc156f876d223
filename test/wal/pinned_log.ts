// Test fixture: a WAL of many segments, which only the few entries of one group keep.

import type { SimDiskOptions } from "../sim/world/disk.ts";
import { entriesFrom, WalRig } from "./rig.ts";

export const STUCK = 1;
export const BUSY = 2;
export const CONF = new Uint8Array([7]);
export const OPTIONS = { segmentSizeBytes: 16 * 1024, batchSizeBytesMax: 8 * 1024 };

export const stuckEntries = () => entriesFrom(1, 12, 1, 100);

/** Writes the entries of `STUCK` across three segments, among those of `BUSY`. */
export async function pinnedLog(seed: string, diskOptions: SimDiskOptions = {}) {
  const rig = new WalRig(seed, diskOptions);
  const { wal } = await rig.open(OPTIONS);
  wal.createGroup(STUCK, 1);
  wal.createGroup(BUSY, 1);
  for (let round = 0; round < 8; round++) {
    wal.append({ group: STUCK, entries: stuckEntries().slice(4 * round, 4 * round + 4) }, () => {});
    await rig.settle(wal, 60);
    const entries = [{ term: 1, index: round + 1, type: 0, data: new Uint8Array(6500).fill(200) }];
    wal.append({ group: BUSY, entries }, () => {});
    wal.snapshotTaken(BUSY, { index: round + 1, term: 1, confState: CONF });
    await rig.settle(wal, 60);
  }
  return { rig, wal };
}
