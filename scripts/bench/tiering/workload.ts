// The phases of `bench tiering`: a load in key order, uniform random reads and uniform random
// overwrites. Each lane owns the keys of one residue, so no two lanes race for a key.

import type { Dataset } from "./dataset.ts";

export const LANES = 8;
/** Operations that a lane has in flight. */
export const DEPTH = 128;

/** A connection to the store under test. Its arguments are key numbers. */
export interface Lane extends Disposable {
  /** Writes the keys' current values, and returns the number of rejections that it retried. */
  put(numbers: readonly number[]): Promise<number>;
  /** Reads the keys, and returns the number of rejections that it retried. */
  get(numbers: readonly number[]): Promise<number>;
}

export class Workload {
  readonly #data: Dataset;
  readonly #connect: () => Promise<Lane>;
  /** The keys that each lane overwrote last. A restart must recover them from the log. */
  readonly #latest: (readonly number[])[] = [];
  /** Operations that the store rejected and that were retried. */
  rejections = 0;

  constructor(data: Dataset, connect: () => Promise<Lane>) {
    this.#data = data;
    this.#connect = connect;
  }

  /** Writes the keys from `start` up to `end`. */
  load(start: number, end: number): Promise<void> {
    let next = start;
    return this.#run(
      end - start,
      (lane, _, length) => lane.put(Array.from({ length }, () => next++)),
    );
  }

  read(count: number): Promise<void> {
    return this.#run(count, (lane, index, length) => lane.get(this.#draw(index, length)));
  }

  overwrite(count: number): Promise<void> {
    return this.#run(count, (lane, index, length) => {
      const numbers = this.#latest[index] = this.#draw(index, length);
      for (const n of numbers) this.#data.advance(n);
      return lane.put(numbers);
    });
  }

  /** Reads the keys of the last overwrites. */
  async readLatest(): Promise<void> {
    using lane = await this.#connect();
    for (const numbers of this.#latest) this.rejections += await lane.get(numbers);
  }

  #draw(index: number, length: number): number[] {
    const owned = Math.ceil((this.#data.count - index) / LANES);
    return Array.from({ length }, () => index + LANES * Math.floor(Math.random() * owned));
  }

  async #run(
    count: number,
    step: (lane: Lane, index: number, length: number) => Promise<number>,
  ): Promise<void> {
    await Promise.all(Array.from({ length: LANES }, async (_, index) => {
      using lane = await this.#connect();
      while (count > 0) {
        const length = Math.min(DEPTH, count);
        count -= length;
        const rejections = await step(lane, index, length);
        this.rejections += rejections;
      }
    }));
  }
}
