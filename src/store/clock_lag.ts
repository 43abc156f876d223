// The replicated lag of partition time behind the wall clock (invariant: clock-lag). A TTL that is
// set during a lag counts from the lagging time, so the lag can be made up only once all such TTLs
// have ended. The same holds for the due time of a delayed message.

import { Level } from "../base/levels.ts";
import { parseDueTimeMs } from "../base/lock_keys.ts";
import { hasRelativeTtl, hasWallExpiry } from "./commands/operations.ts";
import { NO_LAG, type PartitionState } from "./state.ts";
import type { ClockLagCommand, Key, PartitionTimeMs } from "./types.ts";

/** Returns whether partition time may be behind the wall clock. */
export function isLagging({ lag, wall }: PartitionState): boolean {
  return lag.lagMs > 0 || wall.behindMs > 0;
}

/** Records the expiry of a record that is written during a lag. 0 means that it has none. */
export function protectExpiry(state: PartitionState, expiresAtMs: PartitionTimeMs): void {
  if (expiresAtMs <= state.lag.protectedUntilMs) return;
  state.lag = { ...state.lag, protectedUntilMs: expiresAtMs };
}

/** Records an absolute deadline or a due time that is written (invariant: absolute-deadlines). */
export function noteDeadline(state: PartitionState, deadlineMs: PartitionTimeMs): void {
  if (deadlineMs <= state.wall.latestDeadlineMs) return;
  state.wall = { ...state.wall, latestDeadlineMs: deadlineMs };
}

/** Records the expiry of a relative TTL that is written (invariant: absolute-deadlines). */
export function noteTtl(state: PartitionState, expiresAtMs: PartitionTimeMs): void {
  if (expiresAtMs <= state.wall.latestTtlMs || state.level < Level.Progress) return;
  state.wall = { ...state.wall, latestTtlMs: expiresAtMs };
}

/** Forgets the relative TTLs if all their keys are gone. Call before a record is written. */
export function forgetEndedTtls(state: PartitionState): void {
  if (state.wall.latestTtlMs <= state.timeMs || state.records.nextDueMs() !== undefined) return;
  state.wall = { ...state.wall, latestTtlMs: 0 };
}

/** Raises the feature level. Any expiry from before level `Progress` may be a relative TTL. */
export function raiseLevel(state: PartitionState, level: number): void {
  const hasUnknownTtls = state.level < Level.Progress && state.records.nextDueMs() !== undefined;
  state.level = Math.max(state.level, level);
  if (hasUnknownTtls) noteTtl(state, Number.MAX_SAFE_INTEGER);
}

/** Returns whether a step of partition time may shorten a relative TTL. */
export function hasRunningTtl({ wall, records, timeMs, transactions }: PartitionState): boolean {
  if (wall.latestTtlMs > timeMs && records.nextDueMs() !== undefined) return true;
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
 * its prepare did (invariant: resolve-at-prepare-time).
 */
export function mayChangeWallOffset({ transactions }: PartitionState): boolean {
  for (const { envelope } of transactions.prepared()) {
    if (envelope.command.txn.then.some(hasWallExpiry)) return false;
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
    stepTime(state, lagMs);
    state.lag = NO_LAG;
    const queueAheadMs = Math.max(0, state.wall.queueAheadMs - lagMs);
    state.wall = { ...state.wall, behindMs: 0, queueAheadMs };
  } else state.lag = { ...state.lag, lagMs };
  if (isLagging(state)) return;
  state.lag = NO_LAG;
  state.wall = { ...state.wall, protectedDueMs: 0 };
}

/** Lets due times and new deadlines follow a jump of the clock, but not partition time. */
function fallBehind(state: PartitionState, jumpMs: number): void {
  const { wall } = state;
  state.wall = { ...wall, slowestLagMs: wall.slowestLagMs + jumpMs };
  // Unless `behindMs` records the jump, the leader could report it twice.
  if (!mayChangeWallOffset(state)) return;
  const [behindMs, queueAheadMs] = [wall.behindMs + jumpMs, wall.queueAheadMs + jumpMs];
  state.wall = { ...state.wall, behindMs, queueAheadMs };
}

/** Steps partition time forward, without shortening leases or sessions (invariant: steady-time). */
function stepTime(state: PartitionState, stepMs: number): void {
  state.timeMs += stepMs;
  state.stepsMs += stepMs;
}
