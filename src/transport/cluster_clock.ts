// Fault-tolerant wall clock: the median of the members' clocks, which one wrong clock cannot move
// (invariant: partition-time). Peers report their clocks in keepalive pings. The last report of a
// peer that has gone silent is extrapolated with the monotonic clock, so it still breaks a tie.

import type { NodeId } from "../base/ids.ts";
import type { Clock } from "../platform/ports.ts";

/** Largest difference at which two clocks count as agreeing. */
export const CLOCK_SKEW_MS_MAX = 50;
/** Age up to which a report counts as current. It spans several keepalive pings. */
const REPORT_FRESH_MS = 2000;
/** Number of clocks that outvote one wrong clock. */
const CLOCKS_MIN = 3;

/** Interval that contains the true time, provided that at most one clock is wrong. */
export interface TimeBounds {
  readonly earliestMs: number;
  readonly latestMs: number;
  /** Whether there are other members, but none of their clocks is known yet. */
  readonly isUnconfirmed: boolean;
}

interface ClockReport {
  readonly wallMs: number;
  /** Upper bound on the time that the report spent in transit. */
  readonly delayMsMax: number;
  /** Monotonic time of receipt. */
  readonly receivedMs: number;
}

export class ClusterClock {
  readonly #clock: Clock;
  readonly #peers: ReadonlyMap<NodeId, unknown>;
  readonly #reports = new Map<NodeId, ClockReport>();

  /** The keys of `peers` must always be the other members, except for read replicas. */
  constructor(clock: Clock, peers: ReadonlyMap<NodeId, unknown>) {
    this.#clock = clock;
    this.#peers = peers;
  }

  /** Records the wall clock that a peer read at most `delayMsMax` ago. */
  record(from: NodeId, wallMs: number, delayMsMax: number): void {
    this.#reports.set(from, { wallMs, delayMsMax, receivedMs: this.#clock.monotonicMs() });
  }

  /** Returns the current time. The bounds differ only if exactly two clocks are known. */
  read(): TimeBounds {
    const clocksMs = this.#readClocks().sort((a, b) => a - b);
    const earliestMs = clocksMs[(clocksMs.length - 1) >> 1];
    const isTie = clocksMs.length === 2 && clocksMs[1] - earliestMs > CLOCK_SKEW_MS_MAX;
    const latestMs = isTie ? clocksMs[1] : earliestMs;
    const isUnconfirmed = clocksMs.length === 1 && this.#peers.size > 0;
    return { earliestMs, latestMs, isUnconfirmed };
  }

  /** Returns the local clock, all current reports, and older reports if there are too few. */
  #readClocks(): number[] {
    const ownMs = this.#clock.wallMs();
    const nowMs = this.#clock.monotonicMs();
    for (const from of this.#reports.keys()) if (!this.#peers.has(from)) this.#reports.delete(from);
    const reports = [...this.#reports.values()].sort((a, b) => b.receivedMs - a.receivedMs);
    const clocksMs = [ownMs];
    for (const { wallMs, delayMsMax, receivedMs } of reports) {
      const ageMs = nowMs - receivedMs;
      if (ageMs > REPORT_FRESH_MS && clocksMs.length >= CLOCKS_MIN) break;
      // A report that network delay can explain confirms the local clock.
      const lowestMs = Math.floor(wallMs + ageMs);
      clocksMs.push(Math.min(Math.max(ownMs, lowestMs), lowestMs + Math.ceil(delayMsMax)));
    }
    return clocksMs;
  }
}
