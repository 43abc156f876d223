// Detects the sleep of this machine by comparing clocks (invariant: sleep-counts).
//
//                       wall clock   uptime   monotonic clock
//   step of the clock   moves        stays    stays
//   sleep               moves        moves    stays
//
// The system measures a sleep with a hardware clock, which may be wrong like any other. A sleep is
// therefore only a claim until the cluster's clock has moved as far.

import { UPTIME_RESOLUTION_MS } from "../base/clock_error.ts";
import type { Clock } from "../platform/ports.ts";

/** Time for which peers must contradict a claim. Their first reports may predate the sleep. */
const REFUTATION_MS = 1000;
/** Longest wait for peers. A partition's only replica must work without them. */
const WAIT_MS_MAX = 3000;

/** The bounds of the cluster's clock minus the elapsed time. Only a jump changes them. */
type Offsets = readonly [earliestMs: number, latestMs: number];

interface Claim {
  readonly wokeMs: number;
  /** The offsets before the sleep. */
  readonly before: Offsets;
  /** Time of the first report since. */
  heardMs: number | undefined;
}

/** The sums of a process's sleeps. */
export interface SleepTotals {
  readonly confirmedMs: number;
  /** The confirmed sleep, plus the sleep that awaits confirmation. */
  readonly claimedMs: number;
  /** Whether the confirmation is taking too long to wait for. */
  readonly isOverdue: boolean;
}

export class SleepDetector implements SleepTotals {
  confirmedMs = 0;
  claimedMs = 0;
  readonly #clock: Clock;
  /** The uptime minus the monotonic clock, when the wall clock last moved. */
  #uptimeOffsetMs = Infinity;
  #offsets: Offsets | undefined;
  #claim: Claim | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isOverdue(): boolean {
    return this.#claim !== undefined &&
      this.#clock.monotonicMs() - this.#claim.wokeMs >= WAIT_MS_MAX;
  }

  /** Claims the part of a move of the local wall clock that was certainly a sleep. */
  noteLocalMove(movedMs: number): void {
    // The process may pause between two readings, which must not look like a sleep.
    const startMs = this.#clock.monotonicMs();
    const uptimeMs = this.#clock.uptimeMs?.();
    if (uptimeMs === undefined) return;
    const wokeMs = this.#clock.monotonicMs();
    const gainMs = uptimeMs - wokeMs - this.#uptimeOffsetMs;
    this.#uptimeOffsetMs = uptimeMs - startMs;
    const sleptMs = Math.floor(Math.min(movedMs, gainMs - UPTIME_RESOLUTION_MS));
    const before = this.#claim?.before ?? this.#offsets;
    if (sleptMs <= 0 || before === undefined) return;
    this.claimedMs += sleptMs;
    this.#claim = { wokeMs, before, heardMs: undefined };
  }

  /** Judges the claim by a reading of the cluster's clock. Returns whether that decided it. */
  noteClusterTime(offsets: Offsets, errorMsMax: number, isReport: boolean): boolean {
    this.#offsets = offsets;
    const claim = this.#claim;
    if (claim === undefined) return false;
    const nowMs = this.#clock.monotonicMs();
    const isFinal = isReport && nowMs - (claim.heardMs ??= nowMs) >= REFUTATION_MS;
    const jumpMs = Math.min(offsets[0] - claim.before[0], offsets[1] - claim.before[1]);
    const pendingMs = this.claimedMs - this.confirmedMs;
    if (jumpMs < pendingMs - errorMsMax && !isFinal) return false;
    if (jumpMs > errorMsMax) this.confirmedMs += Math.min(pendingMs, Math.floor(jumpMs));
    this.claimedMs = this.confirmedMs;
    this.#claim = undefined;
    return true;
  }
}
