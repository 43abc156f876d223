// Partition time on one replica: the timestamps that the leader writes into entries (invariant:
// partition-time), and the estimate of the current time that this node reports to clients.

import type { Clock } from "../../platform/ports.ts";
import { PartitionClock } from "../../replica/partition_clock.ts";
import type { Store } from "../../store/mod.ts";

export class PartitionTime {
  readonly #clock: Clock;
  readonly #store: Store;
  readonly #leaderClock: PartitionClock;
  #isLeading = false;
  /** The applied state's time, and the monotonic time at which this node first saw it. */
  #seen = { timeMs: 0, atMs: 0 };

  constructor(clock: Clock, store: Store) {
    this.#clock = clock;
    this.#store = store;
    this.#leaderClock = new PartitionClock(clock);
    this.note();
  }

  /** Whether this node leads the partition. */
  get isLeading(): boolean {
    return this.#isLeading;
  }

  /** Starts a term as leader. See {@linkcode PartitionClock.elected} for `electorsWallMs`. */
  begin(electorsWallMs: readonly number[]): void {
    this.#leaderClock.elected(this.#store.timeMs, electorsWallMs);
    this.#isLeading = true;
  }

  /** Ends the current term as leader, if there is one. */
  end(): void {
    this.#isLeading = false;
  }

  /** Returns the timestamp for the leader's next entry. */
  nextMs(): number {
    return this.#leaderClock.nowMs(this.#store.timeMs);
  }

  /** Records when the applied state's time last changed. Call on every tick. */
  note(): void {
    const { timeMs } = this.#store;
    if (timeMs !== this.#seen.timeMs) this.#seen = { timeMs, atMs: this.#clock.monotonicMs() };
  }

  /**
   * Returns an estimate of the current partition time, for reporting remaining TTLs; the applied
   * state's time does not advance without writes. Whether a key exists depends only on the state's
   * time (invariant: logical-expiry). A follower's estimate can lag by the replication delay, but
   * is never ahead.
   */
  shownMs(): number {
    if (this.#isLeading) return this.nextMs();
    this.note();
    const { timeMs, atMs } = this.#seen;
    return Math.floor(timeMs + this.#clock.monotonicMs() - atMs);
  }
}
