// The replicated lag of partition time behind the wall clock (invariant: clock-lag). A TTL that is
// set during a lag counts from the lagging time, so the lag can be made up only once all such TTLs
// have ended. The same holds for the due time of a delayed message.

import { Level } from "../base/levels.ts";
import { parseDueTimeMs } from "../base/lock_keys.ts";
import type { Touched } from "./commands/operation.ts";
import { hasRelativeTtl, hasWallExpiry, touchedBy } from "./commands/operations.ts";
import { NO_LAG, type PartitionState } from "./state.ts";
import type { ClockLagCommand, Key, PartitionTimeMs, WakeCommand } from "./types.ts";

/** Returns whether partition time may be behind the wall clock. */
export function isLagging({ lag, wall }: PartitionState): boolean {
  return lag.lagMs > 0 || wall.behindMs > 0;
}

/** Records the expiry of a record that is written during a lag. 0 means that it has none. */
export function protectExpiry(state: PartitionState, expiresAtMs: PartitionTimeMs): void {
  if (expiresAtMs <= state.lag.protectedUntilMs) return;
  state.lag = { ...state.lag, protectedUntilMs: expiresAtMs };
}

/** Returns the key's expiry if that is an absolute deadline. */
export function findWallDeadlineMs(
  { records }: PartitionState,
  key: Key,
): PartitionTimeMs | undefined {
  const record = records.get(key);
  return record?.isAbsolute ? record.expiresAtMs : undefined;
}

/** Records an absolute deadline or a due time that is written (invariant: absolute-deadlines). */
export function noteDeadline(state: PartitionState, deadlineMs: PartitionTimeMs): void {
  if (deadlineMs <= state.wall.latestDeadlineMs) return;
  state.wall = { ...state.wall, latestDeadlineMs: deadlineMs };
}

/** Returns whether a step of partition time may shorten a relative TTL. */
export function hasRunningTtl({ records, transactions }: PartitionState): boolean {
  if (records.hasRelativeExpiry) return true;
  for (const { envelope } of transactions.prepared()) {
    if (envelope.command.txn.then.some(hasRelativeTtl)) return true;
  }
  return false;
}

/** Records the due time of a key that is written, if the key is that of a delayed message. */
export function noteDueTime(state: PartitionState, key: Key): void {
  const queueTimeMs = parseDueTimeMs(key);
  if (queueTimeMs === undefined || state.level < Level.Progress) return;
  const dueMs = queueTimeMs - state.wall.queueAheadMs;
  noteDeadline(state, dueMs);
  if (!isLagging(state) || dueMs <= state.wall.protectedDueMs) return;
  state.wall = { ...state.wall, protectedDueMs: dueMs };
}

/** Returns whether a step of partition time would end no TTL or delay that began during the lag. */
export function mayCatchUp({ lag, wall, records, timeMs, transactions }: PartitionState): boolean {
  if (transactions.preparedCount > 0 || wall.protectedDueMs > timeMs) return false;
  return lag.protectedUntilMs <= timeMs || records.nextDueMs() === undefined;
}

/**
 * Returns whether the offset from the wall clock may change. A commit must convert its deadlines as
 * its prepare did, and must find the same keys live (invariant: resolve-at-prepare-time).
 */
export function mayChangeWallOffset(state: PartitionState): boolean {
  const hasDeadlines = state.wall.latestDeadlineMs > 0;
  const mayHaveDeadline = ({ start, isRange }: Touched) =>
    isRange || findWallDeadlineMs(state, start) !== undefined;
  for (const { envelope: { command: { txn } } } of state.transactions.prepared()) {
    if (txn.then.some(hasWallExpiry)) return false;
    if (hasDeadlines && touchedBy(txn).some(mayHaveDeadline)) return false;
  }
  return true;
}

/** Records a leader's measurement of the lag, or makes the lag up. */
export function applyClockLag(state: PartitionState, command: ClockLagCommand): void {
  if (state.level < Level.Reservations) return;
  const { isExact, wall } = command;
  let { lagMs } = command;
  if (wall !== undefined && state.level >= Level.Progress) {
    const { stepMs, ...offset } = wall;
    const { aheadMs, behindMs } = mayChangeWallOffset(state) ? offset : state.wall;
    state.wall = { ...state.wall, ...offset, aheadMs, behindMs };
    state.hasFollowedJump = stepMs > 0 && !hasRunningTtl(state);
    if (state.hasFollowedJump) stepTime(state, stepMs);
    else if (stepMs > 0) {
      fallBehind(state, stepMs);
      if (lagMs > 0) lagMs += stepMs;
    }
  }
  if (lagMs > 0 && isExact && mayCatchUp(state)) {
    const { behindMs, queueAheadMs } = state.wall;
    // A measurement that is a little too low must not leave a part of a jump in the queue offset.
    const stepMs = Math.max(lagMs, Math.min(behindMs, queueAheadMs));
    stepTime(state, stepMs);
    state.lag = NO_LAG;
    setOffsets(state, 0, Math.max(0, queueAheadMs - stepMs));
  } else state.lag = { ...state.lag, lagMs };
  if (isLagging(state)) return;
  state.lag = NO_LAG;
  state.wall = { ...state.wall, protectedDueMs: 0 };
}

/** Counts a sleep toward TTLs, deadlines and due times. A lag stays as it is. */
export function applyWake(state: PartitionState, { wokeAtMs }: WakeCommand): void {
  stepTime(state, Math.max(0, wokeAtMs - state.timeMs));
}

/** Lets due times and absolute deadlines follow a jump of the clock, but not partition time. */
function fallBehind(state: PartitionState, jumpMs: number): void {
  const { wall } = state;
  state.wall = { ...wall, slowestLagMs: wall.slowestLagMs + jumpMs };
  // Unless `behindMs` records the jump, the leader could report it twice.
  if (!mayChangeWallOffset(state)) return;
  setOffsets(state, wall.behindMs + jumpMs, wall.queueAheadMs + jumpMs);
}

function setOffsets(state: PartitionState, behindMs: number, queueAheadMs: number): void {
  state.wall = { ...state.wall, behindMs, queueAheadMs };
  state.records.setQueueOffset(queueAheadMs);
}

/** Steps partition time forward, without shortening leases or sessions (invariant: steady-time). */
function stepTime(state: PartitionState, stepMs: number): void {
  state.timeMs += stepMs;
  state.stepsMs += stepMs;
}
