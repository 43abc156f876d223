// Staggers the checkpoints of a node's partitions. Random writes soon copy most leaves of an index
// that has a clone, so simultaneous checkpoints of all partitions would double the index's memory.

export class CheckpointGate {
  readonly #sizeBytesMax: number;
  #activeBytes = 0;
  /** Functions that wake the refused replicas, in order of arrival. */
  readonly #waiting = new Set<() => void>();

  /** Creates a gate for clones of `sizeBytesMax` in total. A larger clone passes alone. */
  constructor(sizeBytesMax: number) {
    this.#sizeBytesMax = sizeBytesMax;
  }

  /**
   * Admits a checkpoint of `sizeBytes`, and returns the function that ends it. Otherwise returns
   * undefined, and calls `wake` when the caller should try again.
   */
  tryEnter(sizeBytes: number, wake: () => void): (() => void) | undefined {
    // Small checkpoints must not keep overtaking a large one.
    const fits = this.#waiting.size === 0 && this.#activeBytes + sizeBytes <= this.#sizeBytesMax;
    if (!fits && this.#activeBytes > 0) return void this.#waiting.add(wake);
    this.#activeBytes += sizeBytes;
    return () => {
      this.#activeBytes -= sizeBytes;
      const waiting = [...this.#waiting];
      this.#waiting.clear();
      for (const wake of waiting) wake();
    };
  }
}
