// An exponential moving average of how much longer some work takes than on a quick cluster. Waits
// that are tuned for a quick cluster grow by this factor. A fixed wait would make a slow cluster
// give up its batches, which slows it further.

/** Largest factor, so that a wait of a few hundred milliseconds stays below a request's timeout. */
const FACTOR_MAX = 8;

export class Slowdown {
  /** The factor by which waits grow, from 1 to `FACTOR_MAX`. */
  factor = 1;
  readonly #quickMs: number;

  /** `quickMs` is the duration up to which the work does not count as slow. */
  constructor(quickMs: number) {
    this.#quickMs = quickMs;
  }

  record(durationMs: number): void {
    const sample = Math.min(Math.max(1, durationMs / this.#quickMs), FACTOR_MAX);
    this.factor += (sample - this.factor) / 4;
  }
}
