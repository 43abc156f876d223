// Partition time on one replica: the timestamps that the leader writes into entries (invariant:
// partition-time), and the estimate of the current time that this node reports to clients.
// The class reads the clocks and counts elapsed time. `leader_clock.ts` makes the decisions.

import { Feature } from "../base/levels.ts";
import type { Command, Store } from "../store/mod.ts";
import type { ClockLagCommand } from "../store/types.ts";
import { computeWallOffsetMs } from "../store/wall_time.ts";
import type { ClusterClock } from "./cluster_clock.ts";
import {
  chooseOriginMs,
  type ClockReading,
  decideClockEntry,
  ELECTED,
  findPhase,
  type LeaderState,
  type LoggedTime,
  settleSleep,
} from "./leader_clock.ts";

interface PartitionTimeDeps {
  readonly clusterClock: ClusterClock;
  readonly store: LoggedTime & Pick<Store, "hasFollowedJump">;
}

/** An entry that relates partition time to the wall clock. */
export interface ClockEntry {
  readonly command: Command;
  /** Whether the entry can step partition time, which depends on the state that it meets. */
  readonly mayStep: boolean;
  /** Lets the leader's clock follow the entry's step. Call right after the entry is applied. */
  onApplied(): void;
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
  state: LeaderState;
}

export class PartitionTime {
  readonly #deps: PartitionTimeDeps;
  #leader: LeaderClock | undefined;
  /** The applied state's time, and when this node first saw it. */
  #seen: Reading = { timeMs: 0, atMs: 0 };

  /** The time that the leader has reported since the state's time last changed. */
  #reported: Reading | undefined;
  /** The machine's confirmed sleep at the later of these two readings. */
  #sleptMs = 0;
  /** The jump detector's count at that moment. */
  #changeCount = 0;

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
    const state = { ...ELECTED, sleptMs: this.#deps.clusterClock.sleep.confirmedMs };
    this.#leader = { origin: undefined, state };
  }

  /** Ends the current term as leader, if there is one. */
  end(): void {
    this.#leader = undefined;
  }

  /** Whether the machine has slept, and this replica's time may not include that yet. */
  get omitsSleep(): boolean {
    const sleptMs = this.#leader?.state.sleptMs ?? this.#sleptMs;
    return this.#deps.clusterClock.sleep.claimedMs > sleptMs;
  }

  /** Whether this replica's time or its Unix time awaits a correction by the log or the leader. */
  get isStale(): boolean {
    const { clusterClock, store } = this.#deps;
    if (this.omitsSleep) return true;
    if (store.wall === undefined) return false;
    // A leader that is elected after a jump starts at the new time, which no entry may show yet.
    if (this.#leader === undefined) return this.#changeCount !== clusterClock.jumps.changeCount;
    if (findPhase(this.#leader.state, clusterClock, store) === "settled") return false;
    const { isSettled, errorMsMax } = clusterClock.jumps;
    const wallMs = this.nextMs() - computeWallOffsetMs(store.wall);
    return isSettled && Math.abs(wallMs - clusterClock.read().earliestMs) > errorMsMax;
  }

  /**
   * Gives up a sleep that the log's level cannot record, or that no peer has confirmed in time.
   * The leader can then write again, and partition time falls behind by the sleep.
   */
  abandonUnloggableSleep(): void {
    const { clusterClock: { sleep }, store } = this.#deps;
    if (this.#leader === undefined) return;
    if (!sleep.isOverdue && store.level >= Feature.wakeEntries) return;
    this.#leader.state = settleSleep(this.#leader.state, sleep.claimedMs);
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

  /**
   * Returns the entry that the log needs next, if any. Call only once the entries of earlier terms
   * are applied, and while no such entry is in flight.
   */
  compareClocks(): ClockEntry | undefined {
    const leader = this.#leader;
    const { clusterClock, store } = this.#deps;
    if (leader === undefined) return undefined;
    const phase = findPhase(leader.state, clusterClock, store);
    if (phase === "settled" || phase === "waking") return undefined;
    const { timeMs, atMs } = this.#readingOf(this.stampMs());
    const reading = this.#readClocks(timeMs);
    const { confirmedMs } = reading.sleep;
    const { state, command } = decideClockEntry(leader.state, reading);
    leader.state = state;
    if (command === undefined) return undefined;
    const onApplied = (): void => {
      const isWake = command.kind === "wake";
      if (isWake) leader.state = settleSleep(leader.state, confirmedMs);
      const stepMs = isWake ? command.wokeAtMs - timeMs : this.#findAppliedStepMs(command);
      if (stepMs > 0) leader.origin = { timeMs: timeMs + stepMs, atMs };
    };
    const mayStep = command.kind === "wake" || command.lagMs > 0 && command.isExact ||
      (command.wall?.stepMs ?? 0) > 0;
    return { command, mayStep, onApplied };
  }

  /** Returns how far the command that was just applied has stepped partition time. */
  #findAppliedStepMs(command: ClockLagCommand): number {
    const { clockLagMs, hasFollowedJump } = this.#deps.store;
    const jumpMs = command.wall?.stepMs ?? 0;
    if (command.lagMs > 0 && clockLagMs === 0) return jumpMs + command.lagMs;
    return hasFollowedJump ? jumpMs : 0;
  }

  #chooseOriginMs(): number {
    const { clusterClock, store } = this.#deps;
    const riseMs = store.wall?.aheadMs ? clusterClock.baseline.measureRiseMs() : 0;
    return chooseOriginMs(this.#readClocks(this.#estimateMs()), riseMs);
  }

  #readClocks(timeMs: number): ClockReading {
    const { clusterClock, store: logged } = this.#deps;
    const { jumps, sleep, isTied, restartCount, repayCount } = clusterClock;
    const [bounds, members] = [clusterClock.read(), clusterClock.listMemberClocks()];
    return { timeMs, bounds, members, logged, jumps, sleep, isTied, restartCount, repayCount };
  }

  /** Records when the applied state's time last changed. Call on every tick. */
  note(): void {
    const { timeMs } = this.#deps.store;
    if (timeMs === this.#seen.timeMs) return;
    this.#seen = this.#readingOf(timeMs);
    this.#reported = undefined;
    this.#noteClockEvents();
  }

  /**
   * Records the time that the leader has just reported. A follower's own estimate starts when it
   * applies an entry, so after a restart it lags by as long as the partition was idle.
   */
  noteLeaderTime(timeMs: number): void {
    this.note();
    this.#reported = this.#readingOf(Math.max(timeMs, this.#seen.timeMs));
    this.#noteClockEvents();
  }

  #noteClockEvents(): void {
    const { jumps, sleep } = this.#deps.clusterClock;
    this.#sleptMs = sleep.confirmedMs;
    this.#changeCount = jumps.changeCount;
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
