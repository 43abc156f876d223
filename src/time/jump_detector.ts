// Detects jumps of the cluster's wall clock: a correction of most clocks, or machines that resume
// from sleep. It compares the clock with the elapsed time, which ignores jumps.

import { EARLY_EXPIRY_MS_MAX } from "../base/clock_error.ts";

/**
 * Time for which the peers must bear out a time that the local clock contradicts. Delayed reports
 * look like a jump back.
 */
const SETTLE_MS = 5000;

/** A reading of the cluster's clock that is not in doubt between two clocks. */
export interface ClockSample {
  readonly wallMs: number;
  /** Time of the reading, on a clock that ignores jumps. */
  readonly elapsedMs: number;
  /** Upper bound on the error that network delay causes. */
  readonly delayMsMax: number;
  readonly agreesWithLocalClock: boolean;
}

export class JumpDetector {
  /** Number that changes with each jump, with `isSettled`, and when `errorMsMax` has halved. */
  changeCount = 0;
  /** Whether the clock is known, and its latest jump cannot stem from delayed reports. */
  isSettled = false;
  /** Largest difference from the clock that may be an error of measurement. */
  errorMsMax = EARLY_EXPIRY_MS_MAX;
  /** The first sample since the latest jump. */
  #base: ClockSample | undefined;
  /** The highest `errorMsMax` since it has last halved. It may have hidden a jump. */
  #peakErrorMs = 0;

  /** Takes a sample, or undefined if the time is in doubt. */
  note(sample: ClockSample | undefined): void {
    if (sample === undefined) {
      if (this.#base !== undefined) this.#restart(undefined);
      return;
    }
    this.errorMsMax = EARLY_EXPIRY_MS_MAX + Math.ceil(sample.delayMsMax);
    const hasHalved = this.errorMsMax < this.#peakErrorMs / 2;
    if (hasHalved) this.changeCount++;
    if (hasHalved || this.errorMsMax > this.#peakErrorMs) this.#peakErrorMs = this.errorMsMax;
    if (this.#hasJumped(sample)) this.#restart(sample);
    if (this.isSettled) return;
    if (sample.agreesWithLocalClock || sample.elapsedMs - this.#base!.elapsedMs >= SETTLE_MS) {
      this.isSettled = true;
      this.changeCount++;
    }
  }

  #hasJumped({ wallMs, elapsedMs }: ClockSample): boolean {
    const base = this.#base;
    if (base === undefined) return true;
    return Math.abs(wallMs - base.wallMs - (elapsedMs - base.elapsedMs)) > this.errorMsMax;
  }

  #restart(base: ClockSample | undefined): void {
    this.#base = base;
    this.isSettled = false;
    this.changeCount++;
  }
}
