// Fault-tolerant clock: the median of the members' wall clocks, which one wrong clock cannot move
// (invariant: partition-time). Peers report their clocks in keepalive pings. The last report of a
// peer that has gone silent is extrapolated, so it still breaks a tie.

import { crc32 } from "node:zlib";
import { DRIFT_RATE_MAX } from "../base/clock_error.ts";
import type { NodeId } from "../base/ids.ts";
import type { Clock } from "../platform/ports.ts";
import { ClockBaseline } from "./clock_baseline.ts";
import { JumpDetector } from "./jump_detector.ts";
import { SleepDetector, type SleepTotals } from "./sleep_detector.ts";
import { SlewedClock } from "./slewed_clock.ts";

/** Largest difference at which two clocks count as agreeing. */
export const CLOCK_SKEW_MS_MAX = 50;
/** Age up to which a report counts as current. It spans two keepalive pings. */
const REPORT_FRESH_MS = 450;
/** Number of clocks that outvote one wrong clock. */
const CLOCKS_MIN = 3;

/** Interval that contains the true time, provided that at most one clock is wrong. */
export interface TimeBounds {
  readonly earliestMs: number;
  readonly latestMs: number;
  /** Whether there are other members, but none of their clocks is known yet. */
  readonly isUnconfirmed: boolean;
}

/** A member whose clock counts. */
export interface ClockSource {
  readonly nodeId: NodeId;
  readonly host?: string;
}

/** The current time of one of the clocks that count. */
export interface MemberClock {
  /** Hash of the clock's name, which is the same on every node. */
  readonly id: number;
  readonly timeMs: number;
}

interface KnownClock extends MemberClock {
  readonly ageMs: number;
  readonly delayMsMax: number;
}

interface ClockReport {
  readonly wallMs: number;
  /** Upper bound on the time that the report spent in transit. */
  readonly delayMsMax: number;
  /** Time of receipt, by `elapsedMs`. */
  readonly receivedMs: number;
}

function hashClockName(name: string): number {
  return crc32(name) || 1;
}

/**
 * Estimates a peer's time, which is `lowestMs` plus the unknown delay of its report. A report that
 * the delay can explain confirms the local clock. If the local clock is far ahead, the report
 * counts as prompt, because an overestimate would end TTLs early. In between, the assumed delay
 * shrinks gradually, so that a drifting clock sees no jump.
 */
function estimatePeerTimeMs(lowestMs: number, delayMsMax: number, ownMs: number): number {
  const nearestMs = Math.min(ownMs, lowestMs + Math.ceil(delayMsMax));
  const excessMs = Math.max(0, ownMs - nearestMs - CLOCK_SKEW_MS_MAX);
  return Math.max(lowestMs, nearestMs - Math.floor(excessMs / 2));
}

export class ClusterClock {
  readonly baseline: ClockBaseline;
  readonly #clock: Clock;
  readonly #slewed: SlewedClock;
  readonly #reports = new Map<NodeId, ClockReport>();
  /** ID of each peer's clock. Peers that share the local clock are left out. */
  #clockIds = new Map<NodeId, number>();
  #ownClockId = 0;
  readonly #jumps = new JumpDetector();
  readonly #sleep: SleepDetector;
  #hasNewSources = false;
  /** The local wall clock minus the monotonic clock, when that last moved. */
  #localOffsetMs = -Infinity;
  /** Whether the bounds differed at the last report. */
  isTied = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#slewed = new SlewedClock(clock);
    this.#sleep = new SleepDetector(clock);
    this.baseline = new ClockBaseline(clock, this);
  }

  /**
   * Sets the members whose clocks count, which may include this node. With enough hosts to outvote
   * one, the members of a host count as one clock (invariant: no-host-majority).
   */
  setSources(ownId: NodeId, sources: readonly ClockSource[]): void {
    const hosts = sources.map(({ nodeId, host }) => host === undefined ? nodeId : `@${host}`);
    const names = new Set(hosts).size >= CLOCKS_MIN ? hosts : sources.map(({ nodeId }) => nodeId);
    const named = sources.map(({ nodeId }, i) => [nodeId, hashClockName(names[i])] as const);
    this.#ownClockId = named.find(([nodeId]) => nodeId === ownId)?.[1] ?? 0;
    this.#clockIds = new Map(named.filter(([, id]) => id !== this.#ownClockId));
    for (const from of this.#reports.keys()) {
      if (!this.#clockIds.has(from)) this.#reports.delete(from);
    }
    this.#hasNewSources = true;
  }

  /** Records the wall clock that a peer read at most `delayMsMax` ago. */
  record(from: NodeId, wallMs: number, delayMsMax: number): void {
    if (!this.#clockIds.has(from)) return;
    this.#reports.set(from, { wallMs, delayMsMax, receivedMs: this.elapsedMs() });
    this.#noteLocalMove();
    const bounds = this.read();
    const { earliestMs, latestMs } = bounds;
    this.isTied = earliestMs !== latestMs;
    this.#slewed.follow(earliestMs, latestMs);
    this.#sample(bounds, true);
  }

  /** The state of the clock's jumps. */
  get jumps(): Readonly<Omit<JumpDetector, "note">> {
    this.#poll();
    return this.#jumps;
  }

  /** The time for which this machine has slept. */
  get sleep(): SleepTotals {
    this.#poll();
    return this.#sleep;
  }

  /** Takes a sample if the local clock has moved, because no report may arrive in time, or ever. */
  #poll(): void {
    if (this.#noteLocalMove() || this.#hasNewSources) this.#sample(this.read(), false);
  }

  /** Returns whether the local wall clock has moved against the monotonic clock. */
  #noteLocalMove(): boolean {
    const offsetMs = this.#clock.wallMs() - this.#clock.monotonicMs();
    const movedMs = offsetMs - this.#localOffsetMs;
    if (Math.abs(movedMs) <= CLOCK_SKEW_MS_MAX) return false;
    this.#localOffsetMs = offsetMs;
    this.#sleep.noteLocalMove(movedMs);
    return true;
  }

  #sample({ earliestMs, latestMs, isUnconfirmed }: TimeBounds, isReport: boolean): void {
    this.#hasNewSources = false;
    const elapsedMs = this.elapsedMs();
    const offsets = [earliestMs - elapsedMs, latestMs - elapsedMs] as const;
    const hasWoken = this.#sleep.noteClusterTime(offsets, this.#jumps.errorMsMax, isReport);
    // Quiesced leaders compare the clocks only when this count changes.
    if (hasWoken) this.#jumps.changeCount++;
    if (isUnconfirmed || earliestMs !== latestMs) return this.#jumps.note(undefined);
    this.#jumps.note({
      wallMs: earliestMs,
      elapsedMs,
      delayMsMax: Math.max(...this.#listCurrentClocks().map(({ delayMsMax }) => delayMsMax)),
      agreesWithLocalClock: Math.abs(this.#clock.wallMs() - earliestMs) <= CLOCK_SKEW_MS_MAX,
    });
  }

  /** Returns the local wall clock, or the cluster's if that has outvoted the local one. */
  readWallMs(): number {
    const { earliestMs, latestMs } = this.read();
    const ownMs = this.#clock.wallMs();
    const isOutvoted = Math.max(earliestMs - ownMs, ownMs - latestMs) > CLOCK_SKEW_MS_MAX;
    return isOutvoted ? earliestMs : ownMs;
  }

  /** Returns the local clock and those of the peers that report. */
  listMemberClocks(): readonly MemberClock[] {
    return this.#listCurrentClocks();
  }

  #listCurrentClocks(): KnownClock[] {
    return this.#listClocks().filter(({ ageMs }) => ageMs <= REPORT_FRESH_MS);
  }

  /** Returns a monotonic time that passes at the rate of the cluster's clock, without its jumps. */
  elapsedMs(): number {
    return this.#slewed.nowMs();
  }

  /** Returns the time that has passed since `elapsedMs` returned `startMs`. */
  measureMs(startMs: number): number {
    return this.#slewed.measureMs(startMs);
  }

  /** Number that changes when `elapsedMs` may have fallen behind, because no peer was heard. */
  get restartCount(): number {
    return this.#slewed.restartCount;
  }

  /** Number that changes while `measureMs` slows down, to make up for a gain during a gap. */
  get repayCount(): number {
    return this.#slewed.repayCount;
  }

  /** Returns the current time. The bounds differ only if two clocks disagree and may be right. */
  read(): TimeBounds {
    const clocksMs = this.#readClocks().sort((a, b) => a - b);
    const earliestMs = clocksMs[(clocksMs.length - 1) >> 1];
    const isTie = clocksMs.length === 2 && clocksMs[1] - earliestMs > CLOCK_SKEW_MS_MAX;
    const latestMs = isTie ? clocksMs[1] : earliestMs;
    const isUnconfirmed = clocksMs.length === 1 && this.#clockIds.size > 0;
    return { earliestMs, latestMs, isUnconfirmed };
  }

  /** Returns the times of the clocks that decide. */
  #readClocks(): number[] {
    const clocks = this.#listClocks();
    const currentCount = clocks.filter(({ ageMs }) => ageMs <= REPORT_FRESH_MS).length;
    const timesMs = clocks.map(({ timeMs }) => timeMs);
    if (currentCount !== 2) return timesMs.slice(0, Math.max(currentCount, CLOCKS_MIN));
    const currentMs = timesMs.slice(0, 2);
    const silent = clocks.at(2);
    if (silent === undefined) return currentMs;
    // A silent peer's last report rules out a clock that has jumped or was wrong before. It cannot
    // show which clock has drifted since, because this node has extrapolated it.
    const errorMsMax = CLOCK_SKEW_MS_MAX + silent.ageMs * DRIFT_RATE_MAX;
    const fittingMs = currentMs.filter((timeMs) => Math.abs(timeMs - silent.timeMs) <= errorMsMax);
    return fittingMs.length === 0 ? currentMs : [fittingMs[0], fittingMs.at(-1)!];
  }

  /** Returns each clock's time, starting with the local clock, and then newest reports first. */
  #listClocks(): KnownClock[] {
    const ownMs = this.#clock.wallMs();
    const nowMs = this.elapsedMs();
    const reports = [...this.#reports].sort(([, a], [, b]) => b.receivedMs - a.receivedMs);
    const counted = new Set<number>();
    const clocks = [{ id: this.#ownClockId, timeMs: ownMs, ageMs: 0, delayMsMax: 0 }];
    for (const [from, { wallMs, delayMsMax, receivedMs }] of reports) {
      const id = this.#clockIds.get(from)!;
      if (counted.has(id)) continue;
      counted.add(id);
      const ageMs = nowMs - receivedMs;
      const timeMs = estimatePeerTimeMs(Math.floor(wallMs + ageMs), delayMsMax, ownMs);
      clocks.push({ id, timeMs, ageMs, delayMsMax });
    }
    return clocks;
  }
}
