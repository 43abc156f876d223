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
import { LIBRARIES_RANGE } from "../base/library_keys.ts";

/** Time for which counts are cached, because some clients send INFO on every connect. */
const COUNTED_FOR_MS = 5000;

interface KeyCount {
  keys: number;
  /** Number of the keys that have a TTL. */
  expiring: number;
}

export class KeyCounts {
  readonly #service: Pick<NodeService, "cluster" | "dataPartitions" | "scanPage" | "stats">;
  readonly #clock: Clock;
  readonly #options: RequestOptions;
  /** Counts of databases 1 to 15 and then of libraries, for each partition that has such keys. */
  #others = new Map<PartitionId, readonly KeyCount[]>();
  #countedMs = -Infinity;
  #counting: Promise<void> | undefined;

  constructor(service: NodeService, clock: Clock, timeoutMs: number) {
    this.#service = service;
    this.#clock = clock;
    this.#options = { forward: "forward", timeoutMs };
  }

  /**
   * Key counts by database, as of the last scan. Database 0 covers only the partitions with a
   * replica on this node.
   */
  get all(): readonly KeyCount[] {
    const counts = Array.from({ length: DATABASES }, () => ({ keys: 0, expiring: 0 }));
    const add = (database: number, { keys, expiring }: KeyCount, sign = 1) => {
      counts[database].keys += sign * keys;
      counts[database].expiring += sign * expiring;
    };
    for (const { keys = 0 } of this.#service.cluster().partitions) counts[0].keys += keys;
    for (const { partition, expiringKeys } of this.#service.stats().partitions) {
      counts[0].expiring += expiringKeys;
      for (const count of this.#others.get(partition) ?? []) add(0, count, -1);
    }
    for (const others of this.#others.values()) {
      others.slice(0, DATABASES - 1).forEach((count, i) => add(i + 1, count));
    }
    counts[0].expiring = Math.max(0, Math.min(counts[0].expiring, counts[0].keys));
    return counts;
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
    const others = new Map<PartitionId, KeyCount[]>();
    for (const partition of this.#service.dataPartitions()) {
      if ((await this.#countIn(partition, PREFIXED_DATABASES_RANGE, 1)).keys === 0) {
        continue;
      }
      const counts: KeyCount[] = [];
      for (let database = 1; database < DATABASES; database++) {
        const [range] = rangesOfDatabase(database);
        counts.push(await this.#countIn(partition, range, Infinity));
      }
      counts.push(await this.#countIn(partition, LIBRARIES_RANGE, Infinity));
      others.set(partition, counts);
    }
    this.#others = others;
  }

  async #countIn(
    partition: PartitionId,
    range: KeyRange,
    most: number,
  ): Promise<KeyCount> {
    const count = { keys: 0, expiring: 0 };
    let query: PageQuery | undefined = {
      ...range,
      reverse: false,
      want: "count",
      limit: Math.min(most, Number.MAX_SAFE_INTEGER),
      sizeBytesMax: REDIS_COUNT_PAGE_SIZE_BYTES,
    };
    while (query !== undefined && count.keys < most) {
      const page = await this.#service.scanPage(partition, query, {}, this.#options);
      if (!page.ok) throw new Error(page.detail);
      count.keys += page.count;
      count.expiring += page.expiringCount ?? 0;
      query = page.resume === undefined ? undefined : pageAfter(query, page.resume);
      // A local page is ready at once, so without this the loop would block the event loop.
      if (query !== undefined) await new Promise<void>((resume) => this.#clock.defer(resume));
    }
    return count;
  }
}
