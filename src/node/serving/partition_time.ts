// Partition time on one replica: the timestamps that the leader writes into entries (invariant:
// partition-time), and the estimate of the current time that this node reports to clients.
//
// A new leader starts at the cluster's wall clock, and then keeps pace with it by slewing. If it
// knows just two clocks and they disagree, it follows the earlier one, which may be wrong. It then
// logs how far partition time may lag, and later leaders keep that distance from the wall clock.
// Otherwise their step would end the TTLs that were set meanwhile (invariant: clock-lag).

import type { Store } from "../../store/mod.ts";
import type { ClockLagCommand } from "../../store/types.ts";
import {
  CLOCK_SKEW_MS_MAX,
  type ClusterClock,
  type TimeBounds,
} from "../../transport/cluster_clock.ts";

interface PartitionTimeDeps {
  readonly clusterClock: Pick<
    ClusterClock,
    "read" | "elapsedMs" | "measureMs" | "isTied" | "restartCount"
  >;
  readonly store: Pick<Store, "timeMs" | "clockLagMs" | "mayCatchUp">;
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
}

export class PartitionTime {
  readonly #deps: PartitionTimeDeps;
  #leader: LeaderClock | undefined;
  /** The applied state's time, and when this node first saw it. */
  #seen: Reading = { timeMs: 0, atMs: 0 };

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
    this.#leader = { origin: undefined, isInDoubt: true, restartCount: 0 };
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
    const { timeMs, clockLagMs } = this.#deps.store;
    const { earliestMs, latestMs } = this.#readWallClock();
    const isCertain = clockLagMs === 0 && earliestMs === latestMs;
    return Math.max(isCertain ? timeMs : this.#estimateMs(), earliestMs - clockLagMs);
  }

  /** Reads the cluster's wall clock, and lets the state's time break a tie between two clocks. */
  #readWallClock(): TimeBounds {
    const bounds = this.#deps.clusterClock.read();
    const { earliestMs, latestMs } = bounds;
    const { timeMs } = this.#deps.store;
    const isLatestNearer = timeMs - earliestMs > latestMs - timeMs;
    return isLatestNearer ? { ...bounds, earliestMs: latestMs } : bounds;
  }

  /**
   * Returns the command that corrects the state's lag, if one is needed. Call only once the entries
   * of earlier terms are applied, and while no such command is in flight.
   */
  findLagUpdate(): ClockLagCommand | undefined {
    const leader = this.#leader;
    const { isTied, restartCount } = this.#deps.clusterClock;
    if (leader === undefined) return undefined;
    if (!leader.isInDoubt && !isTied && leader.restartCount === restartCount) return undefined;
    leader.restartCount = restartCount;
    const { clockLagMs, mayCatchUp } = this.#deps.store;
    const { earliestMs, latestMs, isUnconfirmed } = this.#readWallClock();
    const behindMs = latestMs - this.stampMs();
    const measuredMs = behindMs > CLOCK_SKEW_MS_MAX ? behindMs : 0;
    // An unconfirmed clock may turn out to be slow. Any lag makes the state protect the new TTLs.
    const lagMs = isUnconfirmed ? Math.max(clockLagMs, 1) : measuredMs;
    leader.isInDoubt = lagMs > 0 || clockLagMs > 0;
    if (!leader.isInDoubt) return undefined;
    const isExact = !isUnconfirmed && earliestMs === latestMs;
    const isChanged = lagMs === 0 || clockLagMs === 0 ||
      Math.abs(lagMs - clockLagMs) > CLOCK_SKEW_MS_MAX;
    return isChanged || isExact && mayCatchUp ? { kind: "clockLag", lagMs, isExact } : undefined;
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
    if (timeMs !== this.#seen.timeMs) this.#seen = this.#readingOf(timeMs);
  }

  /**
   * Returns an estimate of the current partition time, for reporting remaining TTLs; the applied
   * state's time does not advance without writes. Whether a key exists depends only on the state's
   * time (invariant: logical-expiry). A follower's estimate can lag by the replication delay, but
   * is never ahead.
   */
  shownMs(): number {
    return this.isLeading ? this.nextMs() : this.#estimateMs();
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
