// FIFO counting semaphore that limits the number of concurrent long-running jobs. A job releases
// its permit whether it returns or throws.

import { assert } from "../base/assert.ts";

export class Semaphore {
  readonly #runningMax: number;
  readonly #waiting: (() => void)[] = [];
  #running = 0;

  constructor(runningMax: number) {
    assert(runningMax > 0, "the concurrency limit must be at least 1");
    this.#runningMax = runningMax;
  }

  /** Number of jobs that hold a permit. */
  get running(): number {
    return this.#running;
  }

  /** Number of jobs waiting for a permit. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** Acquires a permit and runs `job`. The job starts immediately if a permit is free. */
  async run<T>(job: () => Promise<T>): Promise<T> {
    // Reach: SNAPSHOT_TRANSFERS_MAX
    if (this.#running < this.#runningMax) this.#running++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await job();
    } finally {
      // Pass the permit directly to the next waiter, if there is one.
      const next = this.#waiting.shift();
      if (next === undefined) this.#running--;
      else next();
    }
  }
}
