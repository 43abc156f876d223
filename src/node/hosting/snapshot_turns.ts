// Lets a node's partitions take their snapshots in turn. A partition is cloned only when its turn
// has come, because a clone keeps whatever writes replace: simultaneous clones of all partitions
// could double the node's memory.

import { SNAPSHOT_WRITES_MAX } from "../../base/limits.ts";

export class SnapshotTurns {
  readonly #sizeBytesMax: number;
  #activeCount = 0;
  #activeBytes = 0;
  /** Functions that wake the waiting replicas, in order of arrival. */
  readonly #waiting = new Set<() => void>();
  /** The same for replicas whose snapshot a follower waits for. They go first. */
  readonly #urgent = new Set<() => void>();

  /** Admits clones of `sizeBytesMax` in total. A larger clone is admitted alone. */
  constructor(sizeBytesMax: number) {
    this.#sizeBytesMax = sizeBytesMax;
  }

  /** Number of turns that have started and not ended. */
  get activeCount(): number {
    return this.#activeCount;
  }

  /**
   * Admits a clone of `sizeBytes`, and returns the function that ends its turn. Otherwise returns
   * undefined, and calls `wake` when the caller should try again.
   */
  tryBegin(sizeBytes: number, wake: () => void, isUrgent = false): (() => void) | undefined {
    // Small snapshots must not keep overtaking a large one.
    const isNext = this.#urgent.size === 0 && (isUrgent || this.#waiting.size === 0);
    const fits = isNext && this.#activeCount < SNAPSHOT_WRITES_MAX &&
      this.#activeBytes + sizeBytes <= this.#sizeBytesMax;
    // Reach: SNAPSHOT_CLONED_BYTES_MAX, SNAPSHOT_WRITES_MAX
    if (!fits && this.#activeCount > 0) {
      return void (isUrgent ? this.#urgent : this.#waiting).add(wake);
    }
    this.#activeCount++;
    this.#activeBytes += sizeBytes;
    return () => {
      this.#activeCount--;
      this.#activeBytes -= sizeBytes;
      const waiting = new Set([...this.#urgent, ...this.#waiting]);
      this.#urgent.clear();
      this.#waiting.clear();
      for (const wake of waiting) wake();
    };
  }
}
