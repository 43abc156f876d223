// Latency histogram with fixed buckets. Recording a sample takes a few comparisons and does not
// allocate. Exporters convert the counts to their own format.

/**
 * Inclusive upper bounds of the buckets, from an in-memory read over HTTP to beyond client
 * timeouts.
 */
export const DURATION_BOUNDS_SECONDS: readonly number[] = [
  ...[0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005],
  ...[0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10],
];

export class DurationHistogram {
  /** Non-cumulative count for each bound, followed by the overflow bucket. */
  readonly counts = new Float64Array(DURATION_BOUNDS_SECONDS.length + 1);
  #sumSeconds = 0;
  #count = 0;

  get count(): number {
    return this.#count;
  }

  get sumSeconds(): number {
    return this.#sumSeconds;
  }

  observeMs(durationMs: number): void {
    const seconds = durationMs / 1000;
    let bucket = 0;
    while (
      bucket < DURATION_BOUNDS_SECONDS.length && seconds > DURATION_BOUNDS_SECONDS[bucket]
    ) bucket++;
    this.counts[bucket]++;
    this.#sumSeconds += seconds;
    this.#count++;
  }
}
