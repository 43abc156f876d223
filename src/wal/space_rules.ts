// The rules by which a node's own work may take disk space. Each reads the ledger's measurements
// (`space_ledger.ts`). The rules for clients' writes are in `disk_state.ts` and `slack_gate.ts`.

import { VALUE_FILE_BYTES_MAX } from "../base/limits.ts";
import { hasReached } from "./disk_state.ts";
import type { SpaceLedger } from "./space_ledger.ts";

// --------------------------------------------------------------------------------------- followers

/**
 * Returns whether a follower's backlog must wait until the entries in flight are written and
 * counted. It could otherwise pass through all states in one step
 * (invariant: space-counts-when-taken).
 */
export function holdsBacklog(space: SpaceLedger): boolean {
  if (space.owedBytes === 0 || space.isDebtLost) return false;
  const { beyondDebtBytes, thresholds, unseenBytes } = space;
  return !thresholds.fitsCatchUp(thresholds.convertToRoom(beyondDebtBytes - unseenBytes));
}

/** Returns whether a follower that lacks `missingBytes` of data keeps its room if it catches up. */
export function fitsCatchUp(space: SpaceLedger, missingBytes?: number): boolean {
  return space.thresholds.fitsCatchUp(space.ownRoomBytes, missingBytes);
}

// ----------------------------------------------------------------------------------------- tiering

/** Returns whether values may move from memory to value files (invariant: disk-reserve). */
export function fitsEviction(space: SpaceLedger): boolean {
  return space.state !== "exhausted" && !hasReached(space.roomState, "short") &&
    (space.slackBytes >= space.floorBytes || space.isDebtLost);
}

/**
 * Returns the free space that a new replica must leave (invariant: disk-reserve). The WAL's space
 * counts towards the minimum room, as it does for the placement that has chosen this node.
 */
export function findReceiverReserveBytes(space: SpaceLedger): number {
  const { lowBytes, shortBytes } = space.thresholds;
  return Math.max(shortBytes, lowBytes - space.logFileBytes);
}

/** Returns whether `count` value files may be compacted at a time. The debt covers only one. */
export function fitsCompactions(space: SpaceLedger, count: number): boolean {
  const { bufferedValueBytes, cleaningBytes, freeBytes, thresholds } = space;
  const leftBytes = freeBytes - bufferedValueBytes - cleaningBytes -
    (count - 1) * VALUE_FILE_BYTES_MAX;
  return leftBytes >= (count > 1 ? thresholds.lowBytes : thresholds.criticalBytes / 2);
}

/**
 * Returns whether a low disk has more dead values than one compaction frees, and the room to compact
 * them. Waiting then gains space.
 */
export function awaitsCompaction(space: SpaceLedger): boolean {
  return space.roomState !== "ok" && space.deadValueBytes > VALUE_FILE_BYTES_MAX &&
    space.beyondDebtBytes >= space.thresholds.criticalBytes / 2;
}

// ------------------------------------------------------------------------------ the WAL's segments

/**
 * Returns the space that the preallocation of a segment must leave free. A small segment is the
 * ballast (invariant: ballast-serves-a-full-disk). A large one only saves time, and must not be
 * the reason that the room runs low.
 */
export function findKeptBytes(space: SpaceLedger, segment: "ballast" | "large"): number {
  const { ampleBytes, exhaustedBytes, shortBytes } = space.thresholds;
  const takenBytes = space.owedBytes + space.snapshotsNeedBytes;
  if (segment === "ballast") return takenBytes + exhaustedBytes;
  return takenBytes + Math.max(ampleBytes, shortBytes + space.cleaningBytes);
}

/** Returns whether large preallocated segments must be given back. The room counts them as free. */
export function needsPreallocated(space: SpaceLedger): boolean {
  return space.spareBytes < space.thresholds.ampleBytes && space.recoversByCleaning;
}

/** Returns the space that retained segments must leave free. */
export function findUnretainedBytes(space: SpaceLedger): number {
  return space.isStalled ? Infinity : 2 * space.thresholds.lowBytes + space.cleaningBytes;
}
