// A node's response times, as moving averages. Each kind of request has its own average, because a
// write waits for a majority, a get for the leader, and a stale read or a probe for no peer.

/**
 * Weights of a new sample in an average. A slow response has many possible causes, but a fast one
 * proves that the node is near.
 */
const SLOWER_WEIGHT = 0.1;
const QUICKER_WEIGHT = 0.5;
/** Round-trip time within a region. Zones are within it, and other regions are not. */
export const NEAR_MS_MAX = 10;
/** Time of an event that has not happened. It lies before every reading of the clock. */
export const NEVER = -Infinity;

/** A moving average, or undefined before its first sample. */
type AverageMs = number | undefined;

function addSample(
  averageMs: AverageMs,
  sampleMs: number,
  slowerWeight = SLOWER_WEIGHT,
): AverageMs {
  // A clock that is too coarse to time the request measures nothing.
  if (averageMs === undefined) return sampleMs === 0 ? undefined : sampleMs;
  const weight = sampleMs < averageMs ? QUICKER_WEIGHT : slowerWeight;
  return averageMs + weight * (sampleMs - averageMs);
}

export class NodeLatency {
  /** The average of all responses except long polls. It reflects distance and load. */
  #averageMs: AverageMs;
  /** The average of stale reads and probes. */
  #localMs: AverageMs;
  /** The average of linearizable gets. A get that is left unanswered discards it. */
  #getMs: AverageMs | "unanswered";
  #closestMs = Infinity;
  /** Number of gets, stale reads and probes that `closestMs` reflects. */
  #readCount = 0;
  #lastGetMs = NEVER;
  #lastLocalMs = NEVER;

  /** Whether `averageMs` has a sample. */
  get isMeasured(): boolean {
    return this.#averageMs !== undefined;
  }

  /** The average response time. An unmeasured node counts as the quickest, so that it gets tried. */
  get averageMs(): number {
    return this.#averageMs ?? 0;
  }

  /** The shortest response time, which load cannot lengthen. It never grows. */
  get closestMs(): number {
    return this.#closestMs;
  }

  /** Time of the last response to a linearizable get, or `NEVER`. */
  get lastGetMs(): number {
    return this.#lastGetMs;
  }

  /** Time of the last response to a stale read or a probe, or `NEVER`. */
  get lastLocalMs(): number {
    return this.#lastLocalMs;
  }

  /** Whether a linearizable get was given up, and none has been answered since. */
  get hasUnansweredGet(): boolean {
    return this.#getMs === "unanswered";
  }

  get isNear(): boolean {
    return this.#closestMs <= NEAR_MS_MAX;
  }

  /** Whether the node seems to be in another region. A first response or a write may just be slow. */
  get isDistant(): boolean {
    return !this.isNear && this.#readCount > 1;
  }

  /** Returns whether linearizable gets are known to take longer than `limitMs`. */
  hasGetsSlowerThan(limitMs: number): boolean {
    return this.#getMs === "unanswered" || (this.#getMs ?? 0) > limitMs;
  }

  /** Returns whether the two nodes are about equally far from this client. */
  isInRegionOf(other: NodeLatency): boolean {
    return this.#closestMs === other.#closestMs ||
      Math.abs(this.#closestMs - other.#closestMs) <= NEAR_MS_MAX;
  }

  /**
   * Returns whether the node is known to serve a stale read sooner. Within a region, all responses
   * count, as a measure of load. Between regions, those that waited for a majority would mislead.
   */
  isQuickerThan(other: NodeLatency): boolean {
    if (!this.isMeasured || !other.isMeasured) return this.isMeasured;
    if (this.isInRegionOf(other)) return this.averageMs < other.averageMs;
    return (this.#localMs ?? this.#closestMs) < (other.#localMs ?? other.#closestMs);
  }

  /** Records any response except a long poll. A read also needs one of the methods below. */
  record(durationMs: number): void {
    this.#closestMs = Math.min(this.#closestMs, durationMs);
    this.#averageMs = addSample(this.#averageMs, durationMs);
  }

  /** Records the response to a stale read or a probe. */
  recordLocal(durationMs: number, nowMs: number): void {
    this.#localMs = addSample(this.#localMs, durationMs);
    this.#lastLocalMs = nowMs;
    this.#readCount++;
  }

  /** Records the response to a linearizable get. */
  recordGet(durationMs: number, nowMs: number): void {
    const averageMs = this.#getMs === "unanswered" ? undefined : this.#getMs;
    // A follower is easily replaced by its leader, so a slow get counts as much as a quick one.
    this.#getMs = addSample(averageMs, durationMs, QUICKER_WEIGHT);
    this.#lastGetMs = nowMs;
    this.#readCount++;
  }

  /** Replaces the average of gets with the time of a probing get, which is too rare for an average. */
  restartGets(durationMs: number): void {
    this.#getMs = addSample(undefined, durationMs);
  }

  noteUnansweredGet(): void {
    this.#getMs = "unanswered";
  }
}
