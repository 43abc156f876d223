// Pure rules by which a leader relates partition time to the cluster's wall clock (invariants:
// absolute-deadlines, clock-lag). `leader_clock.ts` applies them.
//
// The reference of a partition is the wall clock plus `aheadMs`. It absorbs corrections backwards,
// which partition time cannot follow. A lag is measured from the reference.

import type { WallOffset } from "../store/types.ts";
import { CLOCK_SKEW_MS_MAX, type MemberClock } from "./cluster_clock.ts";
import type { WallState } from "../store/wall_time.ts";

/** A comparison of partition time with the wall clock. */
export interface ClockComparison {
  /** Current partition time. */
  readonly timeMs: number;
  /** Earliest time that the wall clock may have. */
  readonly wallMs: number;
  /** Latest time that the wall clock may have, or Infinity if a jump back is not certain. */
  readonly wallMsMax: number;
  /** The part of the distance from the reference that is logged as a lag. */
  readonly knownLagMs: number;
  readonly errorMsMax: number;
  /**
   * Upper bound on the clock's step forward, if `timeMs` is a new leader's estimate. An estimate
   * omits downtime, sleep and the time before the node had the state.
   */
  readonly riseMs?: number | undefined;
}

/** Returns whether an absolute deadline or a due time may still lie ahead. */
export function hasRunningDeadline(wall: WallState, timeMs: number): boolean {
  return wall.latestDeadlineMs > timeMs;
}

/** Returns the distance of the reference from the wall clock. */
export function chooseAheadMs(wall: WallState, comparison: ClockComparison): number {
  const { timeMs, wallMs, wallMsMax, knownLagMs, errorMsMax, riseMs } = comparison;
  const { aheadMs } = wall;
  if (timeMs - wallMsMax > aheadMs + errorMsMax) return timeMs - wallMsMax;
  const isEstimate = riseMs !== undefined;
  const gainMs = Math.min(wallMs + aheadMs - knownLagMs - timeMs, riseMs ?? Infinity);
  if (gainMs <= errorMsMax) return aheadMs;
  // A large gain more likely undoes the correction. A small gain may be an undetected sleep, which
  // must count toward absolute deadlines, or an estimate's error, which must count toward TTLs too.
  if (gainMs < aheadMs / 2 && (isEstimate || hasRunningDeadline(wall, timeMs))) return aheadMs;
  return aheadMs - gainMs > errorMsMax ? aheadMs - gainMs : 0;
}

/** Returns the lag by which deadlines are converted, given the least lag that is certain. */
export function chooseBehindMs(
  { behindMs }: WallOffset,
  leastMs: number,
  errorMsMax: number,
): number {
  // A value that is too high would end deadlines early.
  if (leastMs >= behindMs - CLOCK_SKEW_MS_MAX && leastMs <= behindMs + errorMsMax) return behindMs;
  return leastMs > errorMsMax ? leastMs : 0;
}

/** Returns the slowest of the clocks, and how far `wallTimeMs` is behind it. */
export function findSlowestClock(
  clocks: readonly MemberClock[],
  wallTimeMs: number,
): Pick<WallOffset, "slowestClockId" | "slowestLagMs"> {
  const { id, timeMs } = clocks.reduce((a, b) => b.timeMs < a.timeMs ? b : a);
  return { slowestClockId: id, slowestLagMs: Math.max(0, timeMs - wallTimeMs) };
}

/**
 * Returns a wall-clock time that partition time has reached by now, whichever clock is wrong, or
 * -Infinity. If the clock that was slowest is right, the lag behind that clock applies. Otherwise
 * all others are right, and `lagMs` applies to them. Subtracting `lagMs` from a slow clock would
 * count that clock's error twice.
 */
export function findReachedTimeMs(
  { slowestClockId, slowestLagMs }: WallOffset,
  clocks: readonly MemberClock[],
  lagMs: number,
): number {
  const slowest = clocks.find(({ id }) => id === slowestClockId);
  if (slowest === undefined) return -Infinity;
  const othersMs = clocks.filter((clock) => clock !== slowest).map(({ timeMs }) => timeMs);
  return Math.min(slowest.timeMs - slowestLagMs, Math.max(...othersMs) - lagMs);
}
