// The rule that gives each restored key its expiry.
//
//                       wall-clock (default)     restore-point
//   relative TTL        less the backup's age    from the restore point
//   absolute deadline   unchanged                from the restore point

import { TTL_MS_MAX } from "../../base/limits.ts";
import type { WatchEvent } from "../../store/types.ts";
import type { PartitionRestorePoint } from "./restore_point.ts";

export type ExpiryMode = "restore-point" | "wall-clock";

export interface ExpiryPolicy {
  /** The value of `--expiry`. */
  readonly mode: ExpiryMode;
  /** Unix time that decides which keys have expired. It is fixed, so that all passes agree. */
  readonly startMs: number;
}

/** The policy that yields all keys of the restore point, however long ago that was. */
export const AS_RECORDED: ExpiryPolicy = { mode: "restore-point", startMs: 0 };

export interface RestoredExpiry {
  /** Remaining TTL. */
  readonly ttlMs: number | undefined;
  /** Unix time that replaces the TTL, if the key keeps an absolute deadline. */
  readonly wallDeadlineMs?: number;
}

type RecordedExpiry = Pick<WatchEvent, "expiresAtMs" | "leaseTtlMs" | "wallDeadlineMs">;

/**
 * Returns the TTL that remains at the restore point. The end of a lease is a change, but its
 * renewals are not. A lease therefore counts as just renewed once the recording has lasted as long
 * as its recorded remainder.
 */
export function computeTtlMs(
  { expiresAtMs, leaseTtlMs, wallDeadlineMs }: RecordedExpiry,
  { timeMs, dumpTimeMs, wallOffsetMs }: PartitionRestorePoint,
): number | undefined {
  if (wallDeadlineMs !== undefined) return wallDeadlineMs + wallOffsetMs - timeMs;
  if (expiresAtMs === undefined) return undefined;
  const ttlMs = expiresAtMs - timeMs;
  return ttlMs > Math.max(0, timeMs - dumpTimeMs) ? ttlMs : leaseTtlMs ?? ttlMs;
}

/** Returns the expiry with which a key's last write is restored, or undefined if it has passed. */
export function chooseExpiry(
  write: RecordedExpiry,
  restorePoint: PartitionRestorePoint,
  { mode, startMs }: ExpiryPolicy,
): RestoredExpiry | undefined {
  const ttlMs = computeTtlMs(write, restorePoint);
  if (ttlMs === undefined) return { ttlMs };
  const wallDeadlineMs = mode === "restore-point" ? undefined : write.wallDeadlineMs;
  if (wallDeadlineMs === undefined) {
    if (ttlMs <= 0) return undefined;
    if (mode === "restore-point") return { ttlMs };
  }
  const endMs = wallDeadlineMs ?? restorePoint.timeMs - restorePoint.wallOffsetMs + ttlMs;
  if (endMs <= startMs) return undefined;
  const left = { ttlMs: Math.max(1, Math.min(endMs - Date.now(), TTL_MS_MAX)) };
  return wallDeadlineMs !== undefined ? { ...left, wallDeadlineMs } : left;
}
