// A large list and a large sorted set that change at a fixed rate in one cluster, and whose lag is
// observed in another. Each change carries a sequence number, so the newest item shows the lag.

import { Redis } from "ioredis";
import type { TestCluster } from "../../support/cluster.ts";
import { sleep } from "../../support/wait.ts";

const FILL_COUNT = 2000;
const PAGE_COUNT = 20_000;
const TICK_MS = 10;

function dial({ nodes }: TestCluster): Redis {
  return new Redis(nodes[0].redis.plain, "127.0.0.1", { enableAutoPipelining: true });
}

export class BusyCollections {
  readonly #source: Redis;
  readonly #target: Redis;
  readonly #members: number;
  /** Acknowledgement time of each change, by sequence number. */
  readonly #acknowledgedMs: number[] = [];
  #isOver = false;

  private constructor(source: Redis, target: Redis, members: number) {
    this.#source = source;
    this.#target = target;
    this.#members = members;
  }

  static async fill(from: TestCluster, to: TestCluster, members: number): Promise<BusyCollections> {
    const source = dial(from);
    for (let first = 0; first < members; first += FILL_COUNT) {
      const numbers = Array.from(
        { length: Math.min(FILL_COUNT, members - first) },
        (_, i) => first + i,
      );
      await source.call("RPUSH", "list", ...numbers.map((i) => i - members));
      await source.call("ZADD", "zset", ...numbers.flatMap((i) => [i - members, `member-${i}`]));
    }
    return new BusyCollections(source, dial(to), members);
  }

  /** Number of acknowledged changes of each collection. */
  get changes(): number {
    return this.#acknowledgedMs.length;
  }

  /** Changes each collection `rate` times per second until `stop`. */
  async change(rate: number): Promise<void> {
    const startedMs = performance.now();
    while (!this.#isOver) {
      const due = Math.floor((performance.now() - startedMs) * rate / 1000) - this.changes;
      const numbers = Array.from({ length: Math.min(due, rate) }, (_, i) => this.changes + i);
      await Promise.all([
        ...numbers.map((i) =>
          i % 2 === 0 ? this.#source.call("RPUSH", "list", i) : this.#source.call("LPOP", "list")
        ),
        ...numbers.map((i) =>
          this.#source.call("ZADD", "zset", i, `member-${i * 7919 % this.#members}`)
        ),
      ]);
      for (const i of numbers) this.#acknowledgedMs[i] = performance.now();
      await sleep(TICK_MS);
    }
  }

  stop(): void {
    this.#isOver = true;
  }

  /** Returns the age of the oldest acknowledged change that the target lacks. */
  async measureLagMs(): Promise<number> {
    const [last, top] = await Promise.all([
      this.#target.call("LINDEX", "list", -1),
      this.#target.call("ZRANGE", "zset", -1, -1, "WITHSCORES"),
    ]);
    const missing = Math.max(
      0,
      Math.min(Number(last) + 2, Number((top as string[]).flat()[1]) + 1),
    );
    return performance.now() - (this.#acknowledgedMs[missing] ?? performance.now());
  }

  /** Returns how many pages of the two collections differ between the clusters. */
  async countDiffering(): Promise<number> {
    let count = 0;
    for (let first = 0; first <= this.#members; first += PAGE_COUNT) {
      const last = first + PAGE_COUNT - 1;
      const read = async (redis: Redis) =>
        JSON.stringify([
          await redis.call("LRANGE", "list", first, last),
          await redis.call("ZRANGE", "zset", first, last, "WITHSCORES"),
        ]);
      if (await read(this.#source) !== await read(this.#target)) count++;
    }
    return count;
  }

  close(): void {
    this.#source.disconnect();
    this.#target.disconnect();
  }
}
