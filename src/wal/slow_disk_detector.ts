// Detects a persistently slow disk from its sync latency, with hysteresis. The disk stays marked as
// slow long after the last slow sync, so that an intermittently slow disk does not flap.

/** Minimum duration of a slow sync. Clients notice a delay of this length. */
export const SLOW_SYNC_MS = 500;
/** Window within which two slow syncs mark the disk as slow. One may be caused by a neighbour. */
const PAIR_MS = 10_000;
/** Duration at which a single sync marks the disk as slow. */
const VERY_SLOW_MS = 2_000;
/** Duration from which an unfinished sync means that the disk has stopped. */
const STALL_MS = 4_000;
/** Time without a slow sync after which the disk is considered healthy again. */
const QUIET_MS = 60_000;
/** Duration from which a sync shows that the disk has a queue. */
const QUEUED_SYNC_MS = 25;
/** Time after such a sync for which the queue may still exist, or return. */
const QUEUED_MS = 2_000;
/** Time for which a fast sync shows that the disk has no queue. */
const PROMPT_MS = 10;
/** CPU pressure from which only a very slow sync is blamed on the disk. */
const STARVED_PRESSURE = 0.4;

export class SlowDiskDetector {
  #startedMs: number | undefined;
  #lastSlowMs = -Infinity;
  #slowUntilMs = -Infinity;
  #queuedUntilMs = -Infinity;
  #promptUntilMs = -Infinity;
  #slowMs = SLOW_SYNC_MS;

  /** Records the share of time for which the process waits for a CPU, which lengthens its syncs. */
  noteCpuPressure(pressure: number): void {
    const share = Math.min(1, pressure / STARVED_PRESSURE);
    this.#slowMs = SLOW_SYNC_MS + share * (VERY_SLOW_MS - SLOW_SYNC_MS);
  }

  /** Records the start of a sync. All times are monotonic. */
  began(nowMs: number): void {
    this.#startedMs = nowMs;
  }

  /** Records the end of the sync and returns its duration. */
  ended(nowMs: number): number {
    const durationMs = nowMs - (this.#startedMs ?? nowMs);
    this.#startedMs = undefined;
    if (durationMs >= QUEUED_SYNC_MS) this.#queuedUntilMs = nowMs + QUEUED_MS;
    else if (nowMs >= this.#queuedUntilMs) this.#promptUntilMs = nowMs + PROMPT_MS;
    // Load does not clear a disk that is known to be slow.
    if (durationMs < (nowMs < this.#slowUntilMs ? SLOW_SYNC_MS : this.#slowMs)) return durationMs;
    const isSlow = durationMs >= VERY_SLOW_MS || nowMs - this.#lastSlowMs < PAIR_MS ||
      nowMs < this.#slowUntilMs;
    this.#lastSlowMs = nowMs;
    if (isSlow) this.#slowUntilMs = nowMs + QUIET_MS;
    return durationMs;
  }

  /** Returns whether the disk has just shown that it responds at once. */
  isQuick(nowMs: number): boolean {
    return nowMs < this.#promptUntilMs;
  }

  isSlow(nowMs: number): boolean {
    return nowMs - (this.#startedMs ?? nowMs) >= VERY_SLOW_MS || nowMs < this.#slowUntilMs;
  }

  /** Returns whether the current sync, or else one that started at `otherStartedMs`, is overdue. */
  isStalled(nowMs: number, otherStartedMs?: number): boolean {
    return nowMs - (this.#startedMs ?? otherStartedMs ?? nowMs) >= STALL_MS;
  }
}
