// Partition time on one replica: the timestamps that the leader writes into entries (invariant:
// partition-time), and the estimate of the current time that this node reports to clients.
//
// A new leader starts at the cluster's wall clock, and then keeps pace with it by slewing. If it
// knows just two clocks and they disagree, it follows the earlier one, which may be wrong. It then
// logs how far partition time may lag, and later leaders keep that distance from the wall clock.
// Otherwise their step would end the TTLs that were set meanwhile (invariant: clock-lag).
//
// The leader also logs the offset from the wall clock by which absolute deadlines are converted
// (`wall_offset.ts`).

import type { Store } from "../../store/mod.ts";
import type { ClockLagCommand, WallOffset } from "../../store/types.ts";
import {
  CLOCK_SKEW_MS_MAX,
  type ClusterClock,
  type TimeBounds,
} from "../../transport/cluster_clock.ts";
import {
  chooseAheadMs,
  chooseBehindMs,
  findReachedTimeMs,
  findSlowestClock,
  hasRunningDeadline,
} from "./wall_offset.ts";

interface PartitionTimeDeps {
  readonly clusterClock: Pick<
    ClusterClock,
    | "read"
    | "elapsedMs"
    | "measureMs"
    | "isTied"
    | "restartCount"
    | "repayCount"
    | "jumps"
    | "listMemberClocks"
  >;
  readonly store: Pick<
    Store,
    "timeMs" | "clockLagMs" | "mayCatchUp" | "wall" | "mayChangeWallOffset" | "hasRunningTtl"
  >;
}

/** A partition time, and the cluster clock's elapsed time at which it was current. */
interface Reading {
  readonly timeMs: number;
  readonly atMs: number;
}

/** State of the clock during one term as leader. */
interface LeaderClock {
  /** Origin of the term's timestamps, or undefined until the first entry is stamped. */
  origin: Reading | undefined;
  /** Whether the lag in the state may be wrong, so that the leader must compare clocks. */
  isInDoubt: boolean;
  /** The cluster clock's `restartCount` when the leader last compared clocks. */
  restartCount: number;
  /** Its `repayCount` at that comparison. */
  repayCount: number;
  /** The `changeCount` of the clock's jumps at that comparison. */
  changeCount: number;
  /**
   * Whether the clock has been settled in this term. Only a move from a settled time counts as a
   * jump. Two clocks that jump together disagree in between, until the next ping.
   */
  wasSettled: boolean;
  /** Whether the offset in the state was wrong then. */
  isOffsetStale: boolean;
}

export class PartitionTime {
  readonly #deps: PartitionTimeDeps;
  #leader: LeaderClock | undefined;
  /** The applied state's time, and when this node first saw it. */
  #seen: Reading = { timeMs: 0, atMs: 0 };

  /** The time that the leader has reported since the state's time last changed. */
  #reported: Reading | undefined;

  constructor(deps: PartitionTimeDeps) {
    this.#deps = deps;
    this.note();
  }

  /** Whether this node leads the partition. */
  get isLeading(): boolean {
    return this.#leader !== undefined;
  }

  /** Starts a term as leader. */
  begin(): void {
    this.#leader = {
      origin: undefined,
      isInDoubt: true,
      restartCount: 0,
      repayCount: 0,
      changeCount: -1,
      wasSettled: false,
      isOffsetStale: false,
    };
  }

  /** Ends the current term as leader, if there is one. */
  end(): void {
    this.#leader = undefined;
  }

  /** Returns the timestamp for the leader's next entry. The first call fixes the term's origin. */
  stampMs(): number {
    const timeMs = this.nextMs();
    if (this.#leader !== undefined) this.#leader.origin ??= this.#readingOf(timeMs);
    return timeMs;
  }

  /** Returns the leader's current time in integer milliseconds, which is at least the state's. */
  nextMs(): number {
    const origin = this.#leader?.origin;
    if (origin === undefined) return this.#chooseOriginMs();
    const ownMs = this.#extrapolateMs(origin);
    const { timeMs } = this.#deps.store;
    if (ownMs >= timeMs) return ownMs;
    // An entry was ahead of this clock. Continue from its time instead of stalling.
    this.#leader!.origin = this.#readingOf(timeMs);
    return timeMs;
  }

  /** Returns the latest time that cannot end a TTL early. */
  #chooseOriginMs(): number {
    const { clusterClock, store: { timeMs, clockLagMs, wall, mayCatchUp } } = this.#deps;
    const estimateMs = this.#estimateMs();
    const aheadMs = this.#chooseAheadMs(estimateMs, true);
    const { earliestMs, latestMs } = this.#readReference(aheadMs);
    // Queue time must not follow a jump twice, so only a `clockLag` entry may make that jump up.
    const lagMs = mayCatchUp && !wall?.queueAheadMs ? clockLagMs : this.#knownLagMs;
    const isCertain = lagMs === 0 && earliestMs === latestMs && !wall?.aheadMs;
    const reachedMs = wall === undefined || clockLagMs === 0
      ? -Infinity
      : findReachedTimeMs(wall, clusterClock.listMemberClocks(), lagMs) + aheadMs;
    return Math.max(isCertain ? timeMs : estimateMs, reachedMs, earliestMs - lagMs);
  }

  /** The distance from the reference that the log accounts for. */
  get #knownLagMs(): number {
    const { clockLagMs, wall } = this.#deps.store;
    return Math.max(clockLagMs, wall?.behindMs ?? 0);
  }

  #chooseAheadMs(timeMs: number, isEstimate = false): number {
    const { clusterClock, store: { wall } } = this.#deps;
    if (wall === undefined) return 0;
    const { errorMsMax, isSettled } = clusterClock.jumps;
    const { earliestMs: wallMs, latestMs } = clusterClock.read();
    const wallMsMax = isSettled || wallMs !== latestMs ? latestMs : Infinity;
    const knownLagMs = this.#knownLagMs;
    return chooseAheadMs(wall, { timeMs, wallMs, wallMsMax, knownLagMs, errorMsMax, isEstimate });
  }

  /**
   * Reads the cluster's wall clock plus `aheadMs`, and lets the state's time break a tie between
   * two clocks.
   */
  #readReference(aheadMs: number): TimeBounds {
    const bounds = this.#deps.clusterClock.read();
    const [earliestMs, latestMs] = [bounds.earliestMs + aheadMs, bounds.latestMs + aheadMs];
    const { timeMs } = this.#deps.store;
    const isLatestNearer = timeMs - earliestMs > latestMs - timeMs;
    return { ...bounds, earliestMs: isLatestNearer ? latestMs : earliestMs, latestMs };
  }

  /**
   * Returns the command that corrects the state's lag or its offset from the wall clock, if one is
   * needed. Call only once the entries of earlier terms are applied, and while no such command is
   * in flight.
   */
  findLagUpdate(): ClockLagCommand | undefined {
    const leader = this.#leader;
    if (leader === undefined) return undefined;
    const { clusterClock, store } = this.#deps;
    const { wall, clockLagMs } = store;
    const hasGap = leader.restartCount !== clusterClock.restartCount;
    const isInDoubt = leader.isInDoubt || clusterClock.isTied || hasGap || this.#mayFollowLate;
    const hasChanged = wall !== undefined && leader.changeCount !== clusterClock.jumps.changeCount;
    // A repayment changes only the offset. Logged as a lag, it would be undone by the catch-up.
    const hasRepaid = leader.repayCount !== clusterClock.repayCount;
    if (!isInDoubt && !hasChanged && !hasRepaid && !leader.isOffsetStale) return undefined;
    leader.restartCount = clusterClock.restartCount;
    leader.repayCount = clusterClock.repayCount;
    const timeMs = this.stampMs();
    const aheadMs = this.#chooseAheadMs(timeMs);
    const reference = this.#readReference(aheadMs);
    // The first reports after a gap may be so late that they seem to confirm a drifting clock.
    const isExact = !hasGap && !reference.isUnconfirmed &&
      reference.earliestMs === reference.latestMs;
    const mayStep = hasChanged && isExact && leader.wasSettled;
    const stepMs = mayStep ? this.#chooseStepMs(timeMs, reference.latestMs) : 0;
    const lagMs = isInDoubt ? this.#measureLagMs(timeMs + stepMs, reference) : 0;
    leader.isInDoubt = lagMs > 0 || clockLagMs > 0;
    const isChanged = leader.isInDoubt &&
      (lagMs === 0 || clockLagMs === 0 || Math.abs(lagMs - clockLagMs) > CLOCK_SKEW_MS_MAX);
    const isDue = isChanged || leader.isInDoubt && isExact && store.mayCatchUp;
    const command = { kind: "clockLag", lagMs, isExact } as const;
    if (wall === undefined) return isDue ? command : undefined;

    leader.changeCount = clusterClock.jumps.changeCount;
    leader.wasSettled ||= clusterClock.jumps.isSettled;
    const offset = this.#measureOffset(wall, aheadMs, timeMs + stepMs, reference, isChanged);
    // A step may be rejected, which leaves the offset wrong.
    leader.isOffsetStale = aheadMs !== wall.aheadMs || offset.behindMs !== wall.behindMs ||
      stepMs > 0;
    // The slowest clock may have been corrected, and must then no longer vouch for the time.
    const isSlowestStale = lagMs > 0 &&
      (wall.slowestClockId === 0 || offset.slowestLagMs > wall.slowestLagMs + CLOCK_SKEW_MS_MAX);
    const isNeeded = isDue || stepMs > 0 || isSlowestStale ||
      leader.isOffsetStale && store.mayChangeWallOffset;
    return isNeeded ? { ...command, wall: { ...offset, stepMs } } : undefined;
  }

  /** Whether the relative TTLs that kept partition time from following a jump have ended. */
  get #mayFollowLate(): boolean {
    const { store } = this.#deps;
    const { wall } = store;
    if (wall === undefined || wall.queueAheadMs === 0 || wall.behindMs === 0) return false;
    return store.mayCatchUp && !store.hasRunningTtl;
  }

  /**
   * Returns the size of a jump forward that an absolute deadline or a due time depends on. The store
   * steps partition time by it, unless that would shorten a relative TTL.
   */
  #chooseStepMs(timeMs: number, referenceMs: number): number {
    const { clusterClock, store } = this.#deps;
    const jumpMs = referenceMs - timeMs - this.#knownLagMs;
    const isJump = jumpMs > clusterClock.jumps.errorMsMax;
    return isJump && hasRunningDeadline(store.wall!, timeMs) ? jumpMs : 0;
  }

  /** Returns an upper bound on the lag of `timeMs`, or 0 if the clocks agree. */
  #measureLagMs(timeMs: number, { latestMs, isUnconfirmed }: TimeBounds): number {
    // An unconfirmed clock may turn out to be slow. Any lag makes the state protect the new TTLs.
    if (isUnconfirmed) return Math.max(this.#deps.store.clockLagMs, 1);
    return latestMs - timeMs > CLOCK_SKEW_MS_MAX ? latestMs - timeMs : 0;
  }

  #measureOffset(
    wall: WallOffset,
    aheadMs: number,
    timeMs: number,
    { earliestMs, latestMs, isUnconfirmed }: TimeBounds,
    hasNewLag: boolean,
  ): WallOffset {
    const { clusterClock } = this.#deps;
    const isExact = !isUnconfirmed && earliestMs === latestMs;
    const leastMs = Math.min(earliestMs - timeMs, isExact ? Infinity : wall.behindMs);
    const behindMs = chooseBehindMs(wall, leastMs, clusterClock.jumps.errorMsMax);
    const clocks = clusterClock.listMemberClocks();
    const isSlowestSilent = wall.slowestClockId !== 0 &&
      clocks.every(({ id }) => id !== wall.slowestClockId);
    const { slowestClockId, slowestLagMs } = isSlowestSilent && !hasNewLag
      ? wall
      : findSlowestClock(clocks, timeMs - aheadMs);
    return { aheadMs, behindMs, slowestClockId, slowestLagMs };
  }

  /** Returns a function that advances this term's clock by `stepMs`, as of now. */
  prepareStep(stepMs: number): () => void {
    const leader = this.#leader;
    const origin = this.#readingOf(this.stampMs() + stepMs);
    return () => {
      if (leader !== undefined) leader.origin = origin;
    };
  }

  /** Records when the applied state's time last changed. Call on every tick. */
  note(): void {
    const { timeMs } = this.#deps.store;
    if (timeMs === this.#seen.timeMs) return;
    this.#seen = this.#readingOf(timeMs);
    this.#reported = undefined;
  }

  /**
   * Records the time that the leader has just reported. A follower's own estimate starts when it
   * applies an entry, so after a restart it lags by as long as the partition was idle.
   */
  noteLeaderTime(timeMs: number): void {
    this.note();
    this.#reported = this.#readingOf(Math.max(timeMs, this.#seen.timeMs));
  }

  /**
   * Returns an estimate of the current partition time, for reporting remaining TTLs; the applied
   * state's time does not advance without writes. Whether a key exists depends only on the state's
   * time (invariant: logical-expiry). A follower's estimate can lag by the replication delay, but
   * is never ahead.
   */
  shownMs(): number {
    if (this.isLeading) return this.nextMs();
    this.note();
    return this.#extrapolateMs(this.#reported ?? this.#seen);
  }

  #estimateMs(): number {
    this.note();
    return this.#extrapolateMs(this.#seen);
  }

  #readingOf(timeMs: number): Reading {
    return { timeMs, atMs: this.#deps.clusterClock.elapsedMs() };
  }

  #extrapolateMs({ timeMs, atMs }: Reading): number {
    return Math.floor(timeMs + this.#deps.clusterClock.measureMs(atMs));
  }
}
