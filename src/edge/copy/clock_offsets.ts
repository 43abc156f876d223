// Keeps the deadlines of a copy right when the site's clock is set.
//
// A deadline is a time of the site's wall clock, which is the only clock that exists offline. The
// copy stores how far each partition's time is ahead of that clock. If a poll finds another offset,
// one of the two clocks has moved, and the partition's deadlines move by the difference.

import type { PartitionId } from "../../base/ids.ts";
import type { Timestamp } from "../../client/cache/cache_state.ts";
import type { Change, Contents } from "./contents.ts";

/** Error of an offset that is left alone, because each correction rewrites the copy's file. */
const TOLERANCE_MS = 2000;

/** What a poll shows of the partitions' clocks. */
export interface ClockReading {
  /** The time of each partition. It is empty if home has sent none. */
  readonly timesMs: ReadonlyMap<PartitionId, number>;
  /** The times of the site's clock between which home has read those times. */
  readonly readBetweenMs: readonly [earliest: number, latest: number];
  readonly changes: readonly Change[];
}

/** Returns whether the wall clock was set, or the machine suspended, between two times. */
export function hasClockStepped(from: Timestamp, to: Timestamp): boolean {
  return Math.abs(to.wallMs - from.wallMs - (to.monotonicMs - from.monotonicMs)) > TOLERANCE_MS;
}

/** Returns by how much the deadlines of each partition move between two sets of offsets. */
export function findShifts(
  before: ReadonlyMap<PartitionId, number>,
  after: ReadonlyMap<PartitionId, number>,
): Map<PartitionId, number> {
  const shiftsMs = new Map<PartitionId, number>();
  for (const [partition, offsetMs] of after) {
    const shiftMs = (before.get(partition) ?? offsetMs) - offsetMs;
    if (shiftMs !== 0) shiftsMs.set(partition, shiftMs);
  }
  return shiftsMs;
}

export function shiftDeadline(change: Change, shiftsMs: ReadonlyMap<PartitionId, number>): Change {
  const { expiresAtMs, partition } = change;
  if (expiresAtMs === undefined) return change;
  return { ...change, expiresAtMs: expiresAtMs + (shiftsMs.get(partition) ?? 0) };
}

/** Corrects the offsets and deadlines before a poll's changes are applied. Returns the shifts. */
export function correctDeadlines(
  contents: Contents,
  { timesMs, readBetweenMs: [earliestMs, latestMs], changes }: ClockReading,
): Map<PartitionId, number> {
  const before = contents.clockOffsetsMs;
  const after = new Map(before);
  for (const [partition, timeMs] of timesMs) {
    const siteMs = timeMs - (before.get(partition) ?? Infinity);
    const isRight = siteMs >= earliestMs - TOLERANCE_MS && siteMs <= latestMs + TOLERANCE_MS;
    // Of the possible offsets, this one hides no key early.
    if (!isRight) after.set(partition, Math.floor(timeMs - latestMs));
  }
  // A node of 0.10.0 sends deadlines without a time, and the stored offset may not fit them.
  for (const { partition, expiresAtMs } of changes) {
    if (expiresAtMs !== undefined && !timesMs.has(partition)) after.delete(partition);
  }
  const isSame = after.size === before.size &&
    after.entries().every(([partition, offsetMs]) => before.get(partition) === offsetMs);
  if (!isSame) contents.clockOffsetsMs = after;
  const shiftsMs = findShifts(before, after);
  if (shiftsMs.size === 0 || contents.expiringCount === 0) return shiftsMs;
  for (const [key, record] of contents.records.clone().entries()) {
    const shiftMs = record.expiresAtMs !== undefined && shiftsMs.get(contents.partitionOf(key));
    if (shiftMs) contents.set(key, { ...record, expiresAtMs: record.expiresAtMs! + shiftMs });
  }
  return shiftsMs;
}
