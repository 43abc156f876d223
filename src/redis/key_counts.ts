// Per-database key counts for INFO. Partitions track only their total, so databases 1 to 15 are
// counted by scanning and database 0 is the remainder.

import type { PartitionId } from "../base/ids.ts";
import { REDIS_COUNT_PAGE_SIZE_BYTES } from "../base/limits.ts";
import type { NodeService, RequestOptions } from "../node/service.ts";
import type { Clock } from "../platform/ports.ts";
import { pageAfter, type PageQuery } from "../store/mod.ts";
import {
  DATABASES,
  type KeyRange,
  PREFIXED_DATABASES_RANGE,
  rangesOfDatabase,
} from "../redis_data/databases.ts";

/** Time for which counts are cached, because some clients send INFO on every connect. */
const COUNTED_FOR_MS = 5000;

export class KeyCounts {
  readonly #service: Pick<NodeService, "cluster" | "dataPartitions" | "scanPage">;
  readonly #clock: Clock;
  readonly #options: RequestOptions;
  #others: readonly number[] = [];
  #countedMs = -Infinity;
  #counting: Promise<void> | undefined;

  constructor(service: NodeService, clock: Clock, timeoutMs: number) {
    this.#service = service;
    this.#clock = clock;
    this.#options = { forward: "forward", timeoutMs };
  }

  /**
   * Key counts by database, as of the last scan. The total covers only partitions with a replica on
   * this node.
   */
  get all(): readonly number[] {
    const { partitions } = this.#service.cluster();
    const total = partitions.reduce((sum, { keys = 0 }) => sum + keys, 0);
    const others = this.#others.reduce((sum, count) => sum + count, 0);
    return [Math.max(0, total - others), ...this.#others];
  }

  /**
   * Refreshes the counts if they are stale. Never rejects: on failure the previous counts remain.
   */
  count(): Promise<void> {
    if (this.#clock.monotonicMs() - this.#countedMs < COUNTED_FOR_MS) return Promise.resolve();
    this.#counting ??= this.#count().catch(() => {}).finally(() => {
      this.#countedMs = this.#clock.monotonicMs();
      this.#counting = undefined;
    });
    return this.#counting;
  }

  async #count(): Promise<void> {
    const others: number[] = new Array(DATABASES - 1).fill(0);
    for (const partition of this.#service.dataPartitions()) {
      if (await this.#countIn(partition, PREFIXED_DATABASES_RANGE, 1) === 0) continue;
      for (let i = 0; i < others.length; i++) {
        const [range] = rangesOfDatabase(i + 1);
        others[i] += await this.#countIn(partition, range, Infinity);
      }
    }
    this.#others = others;
  }

  async #countIn(partition: PartitionId, range: KeyRange, most: number): Promise<number> {
    let sum = 0;
    let query: PageQuery | undefined = {
      ...range,
      reverse: false,
      want: "count",
      limit: Math.min(most, Number.MAX_SAFE_INTEGER),
      sizeBytesMax: REDIS_COUNT_PAGE_SIZE_BYTES,
    };
    while (query !== undefined && sum < most) {
      const page = await this.#service.scanPage(partition, query, {}, this.#options);
      if (!page.ok) throw new Error(page.detail);
      sum += page.count;
      query = page.resume === undefined ? undefined : pageAfter(query, page.resume);
    }
    return sum;
  }
}
