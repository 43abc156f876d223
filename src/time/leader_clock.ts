// State machine by which a leader keeps partition time in step with the cluster's wall clock
// (invariants: partition-time, clock-lag, absolute-deadlines). It is pure: `partition_time.ts`
// supplies the readings, and `store/clock_lag.ts` applies the entries.
//
// Partition time has two aims that conflict. A TTL must last for its true duration, so partition
// time cannot simply follow a clock that is wrong or is being corrected. But a new leader has only
// the wall clock to tell how much time has passed, and clients give deadlines as Unix times.
//
// A leader therefore starts at the wall clock, counts elapsed time from there, and logs how far the
// two are apart:
//
// - The lag bounds how far partition time is behind. Later leaders keep that distance, because
//   their step would otherwise end the TTLs that were set while it was behind.
// - The offset converts Unix times (`wall_offset.ts`).
//
// Elapsed time omits the machine's sleep, so the leader logs a sleep as a separate step
// (invariant: sleep-counts).

import { Feature } from "../base/levels.ts";
import type { Store } from "../store/mod.ts";
import type { ClockLagCommand, WakeCommand, WallOffset } from "../store/types.ts";
import { CLOCK_SKEW_MS_MAX, type MemberClock, type TimeBounds } from "./cluster_clock.ts";
import type { JumpDetector } from "./jump_detector.ts";
import type { SleepTotals } from "./sleep_detector.ts";
import {
  chooseAheadMs,
  chooseBehindMs,
  findReachedTimeMs,
  findSlowestClock,
  hasRunningDeadline,
} from "./wall_offset.ts";

/** The phases of a leader, each with the distance from the wall clock that it must measure. */
const MEASUREMENTS = {
  /** The machine claims to have slept, and the peers have yet to confirm that. */
  waking: "nothing",
  /** The log lacks a sleep that is confirmed. */
  woken: "sleep",
  /** The leader has not compared the clocks in its term. */
  elected: "lag",
  /** Partition time may be behind the true time. */
  lagging: "lag",
  /** Two clocks disagree, and no third clock decides. */
  tied: "lag",
  /** No peer has confirmed a sleep in time, so the leader writes without counting it. */
  isolated: "lag",
  /** The node hears its peers after a gap, in which it may have lost time. */
  reconnected: "lag",
  /** The relative TTLs that kept partition time from following a jump have expired. */
  unblocked: "lag",
  /** The cluster's clock has jumped, or the log has yet to record a jump. */
  jumped: "offset",
  /** The node slows down after a gain. If that were logged as a lag, a catch-up would undo it. */
  repaying: "offset",
  /** The log agrees with the clocks. */
  settled: "nothing",
} as const;

export type Phase = keyof typeof MEASUREMENTS;

/** The state of a leader after its last comparison of the clocks. */
export interface LeaderState {
  readonly phase: Extract<Phase, "elected" | "lagging" | "jumped" | "settled">;
  /** The counters of `ClockEvents` at that comparison. */
  readonly restartCount: number;
  readonly repayCount: number;
  readonly changeCount: number;
  /**
   * Whether the clock has been settled in this term. Only a move from a settled time counts as a
   * jump. Two clocks that jump together disagree in between, until the next ping.
   */
  readonly wasSettled: boolean;
  /** The part of the machine's sleep that no longer needs an entry. */
  readonly sleptMs: number;
}

export const ELECTED: Omit<LeaderState, "sleptMs"> = {
  phase: "elected",
  restartCount: 0,
  repayCount: 0,
  changeCount: -1,
  wasSettled: false,
};

/** The part of a partition's applied state that concerns time. */
export type LoggedTime = Pick<
  Store,
  | "level"
  | "timeMs"
  | "clockLagMs"
  | "mayCatchUp"
  | "wall"
  | "mayChangeWallOffset"
  | "hasRunningTtl"
>;

/** The events that `ClusterClock` has observed. They are cheap enough to check for every write. */
export interface ClockEvents {
  readonly isTied: boolean;
  readonly restartCount: number;
  readonly repayCount: number;
  readonly jumps: Pick<JumpDetector, "changeCount" | "isSettled" | "errorMsMax">;
  readonly sleep: SleepTotals;
}

/** Simultaneous values of all clocks. */
export interface ClockReading extends ClockEvents {
  /** Current partition time, or a new leader's estimate of it. */
  readonly timeMs: number;
  readonly bounds: TimeBounds;
  readonly members: readonly MemberClock[];
  readonly logged: LoggedTime;
}

export interface ClockDecision {
  readonly state: LeaderState;
  readonly command?: ClockLagCommand | WakeCommand;
}

/** Returns the leader's current phase. A phase that measures more takes precedence. */
export function findPhase(state: LeaderState, events: ClockEvents, logged: LoggedTime): Phase {
  const { claimedMs, confirmedMs, isOverdue } = events.sleep;
  if (claimedMs !== state.sleptMs) return claimedMs > confirmedMs ? "waking" : "woken";
  if (state.restartCount !== events.restartCount) return "reconnected";
  if (isOverdue) return "isolated";
  if (events.isTied) return "tied";
  if (state.phase === "elected" || state.phase === "lagging") return state.phase;
  const { wall } = logged;
  if (wall !== undefined) {
    const wasBlocked = wall.queueAheadMs > 0 && wall.behindMs > 0;
    if (wasBlocked && logged.mayCatchUp && !logged.hasRunningTtl) return "unblocked";
    if (state.changeCount !== events.jumps.changeCount) return "jumped";
  }
  return state.repayCount === events.repayCount ? state.phase : "repaying";
}

/**
 * Returns the first timestamp of a term, which is the latest time that cannot end a TTL early.
 * `riseMs` bounds the step forward that the log may lack (`clock_baseline.ts`).
 */
export function chooseOriginMs(reading: ClockReading, riseMs: number): number {
  const { timeMs: estimateMs, logged, members } = reading;
  const { timeMs, clockLagMs, wall, mayCatchUp } = logged;
  const aheadMs = measureAheadMs(reading, riseMs);
  const { earliestMs, latestMs } = findReference(reading, aheadMs);
  // Queue time must not follow a jump twice, so only a `clockLag` entry may make that jump up.
  // While the log lacks a change of `aheadMs`, that entry would also count the lag a second time.
  const mayStep = mayCatchUp && !wall?.queueAheadMs && aheadMs === (wall?.aheadMs ?? 0);
  const lagMs = mayStep ? clockLagMs : findKnownLagMs(logged);
  const isCertain = lagMs === 0 && earliestMs === latestMs && !wall?.aheadMs;
  const reachedMs = wall === undefined || clockLagMs === 0
    ? -Infinity
    : findReachedTimeMs(wall, members, lagMs) + aheadMs;
  return Math.max(isCertain ? timeMs : estimateMs, reachedMs, earliestMs - lagMs);
}

/** Compares the clocks. Returns the next state, and an entry if the log needs a correction. */
export function decideClockEntry(state: LeaderState, reading: ClockReading): ClockDecision {
  const { logged, jumps, restartCount, repayCount } = reading;
  const phase = findPhase(state, reading, logged);
  if (MEASUREMENTS[phase] === "nothing") return { state };
  if (MEASUREMENTS[phase] === "sleep") return decideWakeEntry(state, reading);
  const command = measure(state, phase, reading);
  const isLagging = command.lagMs > 0 || logged.clockLagMs > 0;
  const next: LeaderState = {
    ...state,
    phase: isLagging ? "lagging" : changesOffset(command, logged) ? "jumped" : "settled",
    restartCount,
    repayCount,
    ...logged.wall && {
      changeCount: jumps.changeCount,
      wasSettled: state.wasSettled || jumps.isSettled,
    },
  };
  return isWorthLogging(command, logged) ? { state: next, command } : { state: next };
}

/** Returns the entry that counts a sleep. The phase lasts until `settleSleep` ends it. */
function decideWakeEntry(state: LeaderState, reading: ClockReading): ClockDecision {
  const { timeMs, bounds, sleep, jumps, logged } = reading;
  const { aheadMs = 0, behindMs = 0 } = logged.wall ?? {};
  // The wall clock is a limit, because the term's origin may include the sleep already.
  const wokeAtMs = Math.min(
    timeMs + sleep.confirmedMs - state.sleptMs,
    bounds.earliestMs + aheadMs - behindMs,
    bounds.latestMs + aheadMs - findKnownLagMs(logged),
  );
  return wokeAtMs - timeMs > jumps.errorMsMax && logged.level >= Feature.wakeEntries
    ? { state, command: { kind: "wake", wokeAtMs } }
    : decideClockEntry(settleSleep(state, sleep.confirmedMs), reading);
}

/** Returns the state in which the first `sleptMs` of the machine's sleep are logged or given up. */
export function settleSleep(state: LeaderState, sleptMs: number): LeaderState {
  return { ...state, sleptMs };
}

/** Returns the entry that states the current distance from the wall clock. */
function measure(state: LeaderState, phase: Phase, reading: ClockReading): ClockLagCommand {
  const { logged, jumps } = reading;
  const aheadMs = measureAheadMs(reading);
  const reference = findReference(reading, aheadMs);
  // The first reports after a gap may be so late that they seem to confirm a drifting clock.
  const isExact = phase !== "reconnected" && isKnown(reference);
  const mayStep = isExact && state.wasSettled && state.changeCount !== jumps.changeCount;
  const stepMs = mayStep ? chooseStepMs(reading, reference.latestMs) : 0;
  const timeMs = reading.timeMs + stepMs;
  const lagMs = MEASUREMENTS[phase] === "lag" ? measureLagMs(timeMs, reference, logged) : 0;
  const command = { kind: "clockLag", lagMs, isExact } as const;
  if (logged.wall === undefined) return command;
  const offset = measureOffset({ ...reading, timeMs }, logged.wall, aheadMs, lagMs);
  return { ...command, wall: { ...offset, stepMs } };
}

function isWorthLogging(command: ClockLagCommand, logged: LoggedTime): boolean {
  const { lagMs, isExact, wall } = command;
  if (changesLag(lagMs, logged) || lagMs > 0 && isExact && logged.mayCatchUp) return true;
  if (wall === undefined || logged.wall === undefined) return false;
  if (wall.stepMs > 0 || changesOffset(command, logged) && logged.mayChangeWallOffset) return true;
  // The slowest clock may have been corrected, and must then no longer vouch for the time.
  const { slowestClockId, slowestLagMs } = logged.wall;
  return lagMs > 0 &&
    (slowestClockId === 0 || wall.slowestLagMs > slowestLagMs + CLOCK_SKEW_MS_MAX);
}

function changesLag(lagMs: number, { clockLagMs }: LoggedTime): boolean {
  return (lagMs === 0) !== (clockLagMs === 0) || Math.abs(lagMs - clockLagMs) > CLOCK_SKEW_MS_MAX;
}

function changesOffset({ wall }: ClockLagCommand, logged: LoggedTime): boolean {
  if (wall === undefined || logged.wall === undefined) return false;
  // A step may be rejected, which leaves the offset wrong.
  return wall.stepMs > 0 || wall.aheadMs !== logged.wall.aheadMs ||
    wall.behindMs !== logged.wall.behindMs;
}

function isKnown({ earliestMs, latestMs, isUnconfirmed }: TimeBounds): boolean {
  return !isUnconfirmed && earliestMs === latestMs;
}

/** Returns the distance from the reference that the log accounts for. */
function findKnownLagMs({ clockLagMs, wall }: LoggedTime): number {
  return Math.max(clockLagMs, wall?.behindMs ?? 0);
}

function measureAheadMs(reading: ClockReading, riseMs?: number): number {
  const { timeMs, bounds: { earliestMs: wallMs, latestMs }, jumps, logged } = reading;
  if (logged.wall === undefined) return 0;
  return chooseAheadMs(logged.wall, {
    timeMs,
    wallMs,
    wallMsMax: jumps.isSettled || wallMs !== latestMs ? latestMs : Infinity,
    knownLagMs: findKnownLagMs(logged),
    errorMsMax: jumps.errorMsMax,
    riseMs,
  });
}

/** Returns the wall clock plus `aheadMs`. The state's time breaks a tie between two clocks. */
function findReference(reading: ClockReading, aheadMs: number): TimeBounds {
  const { bounds, sleep, logged: { timeMs } } = reading;
  const [earliestMs, latestMs] = [bounds.earliestMs + aheadMs, bounds.latestMs + aheadMs];
  const isLatestNearer = timeMs - earliestMs > latestMs - timeMs;
  const unconfirmedMs = sleep.isOverdue ? sleep.claimedMs - sleep.confirmedMs : 0;
  return {
    ...bounds,
    earliestMs: isLatestNearer ? latestMs : earliestMs,
    latestMs: latestMs + unconfirmedMs,
  };
}

/**
 * Returns the size of a jump forward that an absolute deadline or a due time depends on. The store
 * steps partition time by it, unless that would shorten a relative TTL.
 */
function chooseStepMs({ timeMs, jumps, logged }: ClockReading, referenceMs: number): number {
  const jumpMs = referenceMs - timeMs - findKnownLagMs(logged);
  const isJump = jumpMs > jumps.errorMsMax;
  return isJump && hasRunningDeadline(logged.wall!, timeMs) ? jumpMs : 0;
}

/** Returns an upper bound on the lag of `timeMs`, or 0 if the clocks agree. */
function measureLagMs(timeMs: number, reference: TimeBounds, logged: LoggedTime): number {
  // An unconfirmed clock may turn out to be slow. Any lag makes the state protect the new TTLs.
  if (reference.isUnconfirmed) return Math.max(logged.clockLagMs, 1);
  const lagMs = reference.latestMs - timeMs;
  return lagMs > CLOCK_SKEW_MS_MAX ? lagMs : 0;
}

function measureOffset(
  reading: ClockReading,
  wall: WallOffset,
  aheadMs: number,
  lagMs: number,
): WallOffset {
  const { timeMs, members, jumps, logged } = reading;
  const reference = findReference(reading, aheadMs);
  const certainMsMax = isKnown(reference) ? Infinity : wall.behindMs;
  const leastMs = Math.min(reference.earliestMs - timeMs, certainMsMax);
  const behindMs = chooseBehindMs(wall, leastMs, jumps.errorMsMax);
  const isSlowestSilent = wall.slowestClockId !== 0 &&
    members.every(({ id }) => id !== wall.slowestClockId);
  const { slowestClockId, slowestLagMs } = isSlowestSilent && !changesLag(lagMs, logged)
    ? wall
    : findSlowestClock(members, timeMs - aheadMs);
  return { aheadMs, behindMs, slowestClockId, slowestLagMs };
}
