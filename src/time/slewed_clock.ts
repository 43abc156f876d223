// Clock discipline in the style of NTP: a monotonic clock that slews to keep pace with a reference
// clock. Unlike NTP, it never steps. It ignores the reference's jumps, so that an interval that it
// measures has the true length even if the local oscillator drifts or the reference is corrected.
//
// The error that builds up during a gap between samples is not slewed away, because that would
// distort the intervals that begin after the gap. Only an interval that spans the gap makes up for
// it.

import { DRIFT_RATE_MAX } from "../base/clock_error.ts";
import type { Clock } from "../platform/ports.ts";

const SLEW_RATE_MAX = 2 * DRIFT_RATE_MAX;
/** Error that counts as measurement noise. */
const NOISE_MS_MAX = 5;
/** Largest error, beyond drift since the last sample, that is not a jump. */
const SLEWED_MS_MAX = 75;
/**
 * Time for which the reference must be behind before this clock slows down. A delayed sample looks
 * behind too, and making up for it afterwards would shorten the intervals that started meanwhile.
 */
const BEHIND_MS_MIN = 300;
/** Time for which a jump must last. A shorter one stems from delayed samples. */
const JUMP_MS_MIN = 5000;
/** Time without a sample that counts as a gap. */
const GAP_MS_MIN = 1000;
/** Time after a gap during which the samples may be a backlog, which is arbitrarily old. */
const BACKLOG_MS = 200;
/** Time for which the samples must bear a gain out. Delayed samples look like a gain too. */
const CONFIRM_MS = 1000;
/** Largest error after a gap that is slewed away like any other. */
const GAP_ERROR_MS_MAX = 25;
/** Number of gaps that are remembered. A leader's term does not survive that many. */
const GAPS_MAX = 32;

/** A period without samples. Its times are by the slewed clock. */
interface Gap {
  readonly startMs: number;
  readonly endMs: number;
  /** Offsets of the reference before the gap. */
  readonly offsetsMs: readonly number[];
  /**
   * Time that the clock gained on the reference, or 0. Once it is confirmed, it can only shrink.
   */
  gainMs: number;
  isConfirmed: boolean;
  /** Part of the gain that was made up for by the last sample. It never shrinks. */
  repaidMs: number;
  /** Time of the last sample that became a new baseline. */
  restartedMs: number;
}

/**
 * Returns the error of each bound, or undefined for a bound that is off by more than `errorMsMax`.
 */
function findErrorsMs(
  measuredMs: readonly number[],
  offsetsMs: readonly number[],
  errorMsMax: number,
): (number | undefined)[] {
  // The bounds swap places if a wrong clock jumps across the right one.
  return measuredMs.map((offsetMs, i) =>
    [offsetMs - offsetsMs[i], offsetMs - offsetsMs[1 - i]]
      .find((errorMs) => Math.abs(errorMs) <= errorMsMax)
  );
}

/** Returns the error of the slower bound, or Infinity if both have jumped. */
function chooseErrorMs(errorsMs: readonly (number | undefined)[]): number {
  return Math.min(...errorsMs.filter((errorMs) => errorMs !== undefined));
}

export class SlewedClock {
  readonly #clock: Clock;
  /** Local monotonic time of the last sample. */
  #sampledMs = 0;
  /** This clock minus the local monotonic clock, at the last sample. */
  #correctionMs = 0;
  /** Error at the last sample that was no jump, and whether slewing has been removing it since. */
  #errorMs = 0;
  #isSlewing = false;
  /** Time of the first of the latest samples that were all behind this clock. */
  #behindSinceMs = Infinity;
  /** Each bound of the reference minus this clock, as of the bound's last jump. */
  #offsetsMs: readonly number[] = [];
  /** The offsets before one bound jumped, and the time until which that may prove to be a delay. */
  #beforeJump: { readonly offsetsMs: readonly number[]; readonly untilMs: number } | undefined;
  /**
   * Time of the first of the latest samples that have all jumped. The very first one is adopted.
   */
  #jumpedAtMs = -Infinity;
  /** The latest gap, and the earlier ones with a gain, oldest first. */
  #gaps: Gap[] = [];
  /** Number of samples after a gap whose error was left in this clock. */
  restartCount = 0;
  /** Number of samples at which a further part of a gain was made up for. */
  repayCount = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  nowMs(): number {
    return this.#convertMs(this.#clock.monotonicMs());
  }

  /** Returns the time since `startMs`, less what the clock has gained in gaps since then. */
  measureMs(startMs: number): number {
    const localMs = this.#clock.monotonicMs();
    let elapsedMs = this.#convertMs(localMs) - startMs;
    for (const gap of this.#gaps) {
      if (gap.startMs >= startMs) elapsedMs -= this.#findRepaidMs(gap, localMs);
    }
    return elapsedMs;
  }

  /**
   * Returns the part of a gain that is made up for. It changes gradually, whatever the samples do.
   */
  #findRepaidMs({ gainMs, isConfirmed, repaidMs }: Gap, localMs: number): number {
    if (!isConfirmed || repaidMs >= gainMs) return repaidMs;
    return Math.min(gainMs, repaidMs + (localMs - this.#sampledMs) * SLEW_RATE_MAX);
  }

  /** Takes a sample of the reference's bounds, and follows the slower one that has not jumped. */
  follow(earliestMs: number, latestMs: number): void {
    const localMs = this.#clock.monotonicMs();
    const nowMs = this.#convertMs(localMs);
    const sinceMs = localMs - this.#sampledMs;
    for (const gap of this.#gaps) {
      const repaidMs = this.#findRepaidMs(gap, localMs);
      if (repaidMs > gap.repaidMs) this.repayCount++;
      gap.repaidMs = repaidMs;
    }
    if (sinceMs > GAP_MS_MIN && this.#offsetsMs.length > 0) this.#noteGap(nowMs);
    const errorMsMax = SLEWED_MS_MAX + Math.abs(this.#errorMs) + sinceMs * DRIFT_RATE_MAX;
    this.#sampledMs = localMs;
    this.#correctionMs = nowMs - localMs;
    this.#isSlewing = false;
    const measuredMs = [earliestMs - nowMs, latestMs - nowMs];
    if (this.#restartAfterGap(measuredMs, errorMsMax, sinceMs, nowMs)) return;
    this.#revertFalseJump(measuredMs, errorMsMax, localMs);
    const errorsMs = findErrorsMs(measuredMs, this.#offsetsMs, errorMsMax);
    const errorMs = chooseErrorMs(errorsMs);
    if (errorMs === Infinity) return this.#noteJump(measuredMs, localMs);
    this.#jumpedAtMs = Infinity;
    if (errorsMs.includes(undefined)) {
      const offsetsMs = this.#beforeJump?.offsetsMs ?? this.#offsetsMs;
      this.#beforeJump = { offsetsMs, untilMs: localMs + JUMP_MS_MIN };
    }
    // A bound that has jumped, or has met the other bound, starts again from the common error.
    this.#offsetsMs = measuredMs.map((offsetMs, i) =>
      offsetMs - (earliestMs === latestMs ? errorMs : errorsMs[i] ?? errorMs)
    );
    const isBehind = errorMs < -NOISE_MS_MAX;
    this.#behindSinceMs = isBehind ? Math.min(this.#behindSinceMs, localMs) : Infinity;
    this.#isSlewing = errorMs > NOISE_MS_MAX || localMs - this.#behindSinceMs >= BEHIND_MS_MIN;
    this.#errorMs = errorMs;
  }

  /**
   * Returns to the offsets before a bound's jump if they explain a sample better. Delayed samples
   * can look like a jump back, and the prompt samples that follow would then look like drift.
   */
  #revertFalseJump(measuredMs: readonly number[], errorMsMax: number, localMs: number): void {
    if (this.#beforeJump === undefined) return;
    const { offsetsMs, untilMs } = this.#beforeJump;
    if (localMs > untilMs) return void (this.#beforeJump = undefined);
    // A bound that drifts or jumps may pass an earlier offset by chance.
    if (measuredMs[0] !== measuredMs[1]) return;
    const [before, now] = [offsetsMs, this.#offsetsMs].map((offsetsMs) => {
      const errorsMs = findErrorsMs(measuredMs, offsetsMs, errorMsMax);
      const misfitMs = Math.max(...errorsMs.map((errorMs) => Math.abs(errorMs ?? Infinity)));
      return { errorMs: chooseErrorMs(errorsMs), misfitMs };
    });
    // A revert may only slow this clock down, which ends nothing early.
    if (before.errorMs >= now.errorMs || before.misfitMs >= now.misfitMs) return;
    this.#offsetsMs = offsetsMs;
    this.#beforeJump = undefined;
  }

  #noteGap(endMs: number): void {
    // A gap whose gain was not confirmed continues.
    const last = this.#gaps.at(-1);
    const { startMs, offsetsMs } = last?.isConfirmed === false
      ? last
      : { startMs: this.#convertMs(this.#sampledMs), offsetsMs: this.#offsetsMs };
    const earlier = this.#gaps.filter((gap) => gap.isConfirmed && gap.gainMs + gap.repaidMs > 0);
    const gap = {
      startMs,
      endMs,
      offsetsMs,
      gainMs: 0,
      isConfirmed: false,
      repaidMs: 0,
      restartedMs: endMs,
    };
    this.#gaps = [...earlier.slice(1 - GAPS_MAX), gap];
  }

  /**
   * Takes a sample that follows a gap as the new baseline if it has to, and returns whether it did.
   * The clock may still be drifting, so it cannot wait for a jump to last.
   */
  #restartAfterGap(
    measuredMs: readonly number[],
    errorMsMax: number,
    sinceMs: number,
    nowMs: number,
  ): boolean {
    const gap = this.#gaps.at(-1);
    if (gap === undefined) return false;
    gap.isConfirmed ||= nowMs - gap.restartedMs >= CONFIRM_MS;
    if (nowMs - gap.endMs > JUMP_MS_MIN) return false;
    const driftMsMax = SLEWED_MS_MAX + (gap.endMs - gap.startMs) * DRIFT_RATE_MAX;
    const driftMs = chooseErrorMs(findErrorsMs(measuredMs, gap.offsetsMs, driftMsMax));
    if (Math.abs(driftMs) <= GAP_ERROR_MS_MAX) {
      // An interval that has made up for a gain that turns out to be none is behind.
      if (gap.gainMs > 0 && gap.repaidMs > 0) this.restartCount++;
      this.#offsetsMs = gap.offsetsMs;
      gap.gainMs = 0;
      return false;
    }
    // A backlog that catches up looks like a reference that runs ahead, faster than drift can.
    const aheadMsMax = gap.isConfirmed
      ? SLEWED_MS_MAX
      : Math.max(0, this.#errorMs) + 2 * NOISE_MS_MAX + sinceMs * DRIFT_RATE_MAX;
    const isSteady = nowMs - gap.endMs >= BACKLOG_MS &&
      chooseErrorMs(findErrorsMs(measuredMs, this.#offsetsMs, errorMsMax)) <= aheadMsMax;
    if (isSteady) return false;
    this.#offsetsMs = measuredMs;
    this.#errorMs = 0;
    this.#jumpedAtMs = this.#behindSinceMs = Infinity;
    this.restartCount++;
    gap.restartedMs = nowMs;
    const gainMs = Math.max(0, -driftMs);
    if (!gap.isConfirmed) gap.gainMs = gainMs;
    else if (driftMs < Infinity) gap.gainMs = Math.min(gap.gainMs, gainMs);
    return true;
  }

  /** Ignores a sample that drift cannot explain, until such samples have lasted. */
  #noteJump(offsetsMs: readonly number[], localMs: number): void {
    this.#jumpedAtMs = Math.min(this.#jumpedAtMs, localMs);
    if (localMs - this.#jumpedAtMs < JUMP_MS_MIN) return;
    this.#offsetsMs = offsetsMs;
    this.#jumpedAtMs = Infinity;
  }

  #convertMs(localMs: number): number {
    const limitMs = this.#isSlewing ? (localMs - this.#sampledMs) * SLEW_RATE_MAX : 0;
    return localMs + this.#correctionMs + Math.max(-limitMs, Math.min(this.#errorMs, limitMs));
  }
}
