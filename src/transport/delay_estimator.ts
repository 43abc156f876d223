// Estimates one-way queueing delay without synchronized clocks, using the windowed minimum of
// recent samples as the baseline.

/** Minimum of the samples from the last one to two windows. */
export class WindowedMin {
  readonly #windowMs: number;
  #windowStartMs = -Infinity;
  #least = Infinity;
  #previousLeast = Infinity;

  constructor(windowMs: number) {
    this.#windowMs = windowMs;
  }

  /** Adds a sample and returns the current minimum. */
  note(value: number, nowMs: number): number {
    if (nowMs - this.#windowStartMs > this.#windowMs) {
      this.#previousLeast = this.#least;
      this.#least = Infinity;
      this.#windowStartMs = nowMs;
    }
    if (value < this.#least) this.#least = value;
    return Math.min(this.#least, this.#previousLeast);
  }
}

/**
 * Default baseline window. It is short to limit the effect of clock drift, but longer than the default
 * keepalive timeout, after which a silent link is closed anyway.
 */
const TRANSIT_WINDOW_MS = 1_000;

/**
 * Estimates how much longer a frame took than the fastest recent frame. The offset between the
 * sender's and receiver's clocks cancels out.
 */
export class DelayEstimator {
  readonly #differences: WindowedMin;

  constructor(windowMs: number = TRANSIT_WINDOW_MS) {
    this.#differences = new WindowedMin(windowMs);
  }

  /** Adds a sample and returns its non-negative extra delay in milliseconds. */
  latenessMs(sentMs: number, receivedMs: number): number {
    const differenceMs = receivedMs - sentMs;
    return differenceMs - this.#differences.note(differenceMs, receivedMs);
  }
}
