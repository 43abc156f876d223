// Background load of `bench tiering --cluster`: overwrites random keys at a fixed rate, and reads
// some of them back.

import { sleep } from "../../support/wait.ts";
import type { Dataset } from "./dataset.ts";
import { RedisLane } from "./redis_lane.ts";

/** Each step overwrites `STEP_WRITES` keys, and reads `STEP_READS` of those and as many others. */
const STEP_MS = 100;
const STEP_WRITES = 100;
const STEP_READS = 5;

/** What the writer has done since the last call of `takeTally`. */
export interface Tally {
  writes: number;
  rejections: number;
  slowestStepMs: number;
}

export class SteadyWriter implements AsyncDisposable {
  /** Numbers of all overwritten keys. Key 0 is never among them. */
  readonly written = new Set<number>();
  readonly #data: Dataset;
  #tally: Tally = { writes: 0, rejections: 0, slowestStepMs: 0 };
  #running: Promise<void> | undefined;
  #isStopping = false;
  /** Rejects when a write keeps failing or a read returns a wrong value. It never resolves. */
  readonly #failure = Promise.withResolvers<never>();

  constructor(data: Dataset) {
    this.#data = data;
    this.#failure.promise.catch(() => {});
  }

  /** Finishes the current step, and continues through the Redis port `port`. */
  async connect(port: number): Promise<void> {
    await this.stop();
    this.#isStopping = false;
    this.#running = this.#run(await RedisLane.open(port, this.#data));
    this.#running.catch(this.#failure.reject);
  }

  /** Resolves like `work`, but rejects as soon as the writer fails. */
  during<T>(work: Promise<T>): Promise<T> {
    return Promise.race([this.#failure.promise, work]);
  }

  takeTally(): Tally {
    const tally = this.#tally;
    this.#tally = { writes: 0, rejections: 0, slowestStepMs: 0 };
    return tally;
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  /** Stops without reporting a failure, which `during` or `stop` has done. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop().catch(() => {});
  }

  async #run(opened: RedisLane): Promise<void> {
    using lane = opened;
    while (!this.#isStopping) {
      const startMs = performance.now();
      const numbers = this.#draw(STEP_WRITES);
      for (const n of numbers) {
        this.#data.advance(n);
        this.written.add(n);
      }
      const rejections = await lane.put(numbers) +
        await lane.get([...numbers.slice(0, STEP_READS), ...this.#draw(STEP_READS)]);
      const stepMs = performance.now() - startMs;
      this.#tally.writes += numbers.length;
      this.#tally.rejections += rejections;
      this.#tally.slowestStepMs = Math.max(this.#tally.slowestStepMs, stepMs);
      await sleep(Math.max(0, STEP_MS - stepMs));
    }
  }

  #draw(length: number): number[] {
    return Array.from({ length }, () => 1 + Math.floor(Math.random() * (this.#data.count - 1)));
  }
}
