// Leader's clock for partition time (invariant: partition-time).
//
// On election, the clock starts at the later of the state machine's time and the lowest wall clock
// in the electing quorum. It then follows only the monotonic clock. A single wrong wall clock can
// therefore neither advance nor freeze partition time.

import { assert } from "../base/assert.ts";
import type { Clock } from "../platform/ports.ts";

/** Source of the timestamps that a leader writes into its entries. */
export class PartitionClock {
  readonly #clock: Clock;
  #baseMs = 0;
  #sinceMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Starts the clock for a new leader. `quorumWallMs` contains the wall clocks of exactly the
   * voters in the electing quorum, including this replica.
   */
  elected(stateTimeMs: number, quorumWallMs: readonly number[]): void {
    assert(quorumWallMs.length > 0, "the electing quorum must not be empty");
    const lowestMs = Math.min(...quorumWallMs);
    this.#baseMs = Math.max(stateTimeMs, lowestMs);
    this.#sinceMs = this.#clock.monotonicMs();
  }

  /**
   * Returns the current partition time in integer milliseconds, which is at least `stateTimeMs`.
   */
  nowMs(stateTimeMs: number): number {
    const monotonicMs = this.#clock.monotonicMs();
    const ownMs = Math.floor(this.#baseMs + monotonicMs - this.#sinceMs);
    if (ownMs >= stateTimeMs) return ownMs;
    // An earlier leader's entries, applied after the election, were ahead of this clock. Continue
    // from their time instead of stalling until this clock catches up.
    this.#baseMs = stateTimeMs;
    this.#sinceMs = monotonicMs;
    return stateTimeMs;
  }
}
