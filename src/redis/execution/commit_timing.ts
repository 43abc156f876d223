// Times the commit of a long request whose keys keep expiring. A reservation cannot stop an expiry,
// and a key that expires between its read and the commit fails validation. The next attempt
// therefore chooses a gap between two expiries, reads the keys that expire before the gap as
// absent, and commits within the gap. The commit compares those keys too, so a miss costs only a
// retry.

import type { PartitionTimeMs } from "../../store/types.ts";

/** Longest delay of a commit in favor of a wider gap. Reserved keys stay reserved meanwhile. */
const DELAY_MS_MAX = 500;
/** Factor by which an attempt may be slower than the one before. */
const SLOWDOWN = 1.25;

/** The attempt whose commit has failed. Its times are monotonic, except `committedAtMs`. */
export interface MissedCommit {
  /** Deadlines of the keys that it has read. */
  readonly expiriesMs: readonly PartitionTimeMs[];
  readonly runningMs: number;
  readonly sentMs: number;
  readonly roundTripMs: number;
  /** Partition time at which its comparisons were evaluated. */
  readonly committedAtMs: PartitionTimeMs;
}

export interface CommitTiming {
  /** Partition time up to which keys count as expired. */
  readonly expiredByMs: PartitionTimeMs;
  /** Monotonic time at which to send the commit. */
  readonly sendAtMs: number;
}

/** Chooses the first gap that is as wide as two round trips, or else the widest one in reach. */
export function timeCommit(missed: MissedCommit, nowMs: number): CommitTiming {
  const offsetMs = missed.committedAtMs - missed.sentMs;
  const earliestMs = nowMs + SLOWDOWN * missed.runningMs + offsetMs;
  const wantedMs = 2 * (missed.roundTripMs + 1);
  const endsMs = Float64Array.from([...missed.expiriesMs, Infinity])
    .filter((timeMs) => timeMs > earliestMs).sort();
  let best = { startMs: earliestMs, widthMs: 0 };
  let startMs = earliestMs;
  for (const endMs of endsMs) {
    if (best.widthMs >= wantedMs || startMs > earliestMs + DELAY_MS_MAX) break;
    const widthMs = Math.min(endMs - startMs, wantedMs);
    if (widthMs > best.widthMs) best = { startMs, widthMs };
    startMs = endMs;
  }
  return { expiredByMs: best.startMs, sendAtMs: best.startMs + best.widthMs / 2 - offsetMs };
}
