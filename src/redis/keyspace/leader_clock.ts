// Estimates partition time on a follower by extrapolating from the leader's latest response. The
// follower's own estimate starts when it applies an entry, so after a restart or a catch-up it lags
// by as long as the partition was idle. Stream IDs, idle times and TTL replies must not be computed
// from that.

import type { Clock } from "../../platform/ports.ts";
import type { PartitionTimeMs } from "../../store/types.ts";

/** Maximum age of an extrapolated reading, which bounds the effect of clock drift. */
const READING_AGE_MS_MAX = 10_000;

export class LeaderClock {
  readonly #clock: Clock;
  #timeMs: PartitionTimeMs = 0;
  /** The monotonic time at which `#timeMs` arrived. */
  #readAtMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records the partition time of a response that has just arrived. */
  set(timeMs: PartitionTimeMs): void {
    this.#timeMs = timeMs;
    this.#readAtMs = this.#clock.monotonicMs();
  }

  /** Whether a follower must get a new reading from the leader before it uses partition time. */
  get isStale(): boolean {
    return this.#clock.monotonicMs() - this.#readAtMs > READING_AGE_MS_MAX;
  }

  /** Returns the later of the local estimate and this one, since both can only lag. */
  correct(localMs: PartitionTimeMs): PartitionTimeMs {
    if (this.#readAtMs === -Infinity) return localMs;
    const elapsedMs = this.#clock.monotonicMs() - this.#readAtMs;
    return Math.max(localMs, Math.floor(this.#timeMs + elapsedMs));
  }
}
