// K-way merge of the partitions' records into one sequence in key order.
//
// A source is a set of partitions that one node serves in a single page. At most one page per
// source is in memory, and the next is fetched only when it is exhausted, so the client's read rate
// provides backpressure.
//
// A partition's page may reach further than the merge does. If it fails for an overdue key
// (invariant: reads-await-expiry), the merge therefore continues up to that key.

import { Heap } from "../../base/heap.ts";
import type { LogIndex, PartitionId } from "../../base/ids.ts";
import { listOverdueKeys } from "../../node/api/errors.ts";
import type {
  Failure,
  MultiPartitionPage,
  MultiPartitionPages,
  RemainingRange,
} from "../../node/service.ts";
import { contentLength, recordSizeBytes } from "../../store/mod.ts";
import type { Key, RecordView } from "../../store/types.ts";

/** Fetches the next pages of a set of partitions. They end before the key `before`. */
export type FetchPages = (rest: RemainingRange, before?: Key) => Promise<MultiPartitionPages>;

/** A record with the partition time at which it was read. */
export interface Scanned {
  readonly record: RecordView;
  readonly timeMs: number;
}

/** A page and the index of its next record. */
interface Source {
  readonly page: MultiPartitionPage;
  readonly sizeBytes: number;
  index: number;
}

export class ScanMerge {
  /** Size of the pages that have records left. */
  heldBytes = 0;
  readonly #fetch: FetchPages;
  /** Sources ordered by their next key. Invariant: each has at least one record left. */
  readonly #sources: Heap<Source>;
  /** Ranges whose next page must be fetched before the merge can continue. */
  #remaining: RemainingRange[];
  readonly #applied = new Map<PartitionId, LogIndex>();
  readonly #precedes: (a: Key, b: Key) => boolean;
  /** The first overdue key, which the merge cannot pass, and the failure of its read. */
  #barrier: { readonly key: Key; readonly failure: Failure } | undefined;

  constructor(partitions: readonly PartitionId[], reverse: boolean, fetch: FetchPages) {
    this.#fetch = fetch;
    this.#remaining = [{ partitions }];
    this.#precedes = (a, b) => reverse ? a > b : a < b;
    const keyOf = ({ page, index }: Source) => page.records[index].key;
    this.#sources = new Heap((a, b) => this.#precedes(keyOf(a), keyOf(b)));
  }

  /** Applied index of each partition at its first page. */
  get applied(): ReadonlyMap<PartitionId, LogIndex> {
    return this.#applied;
  }

  /** Whether all records have been taken. */
  get done(): boolean {
    return this.#sources.first === undefined && this.#remaining.length === 0 &&
      this.#barrier === undefined;
  }

  #isReachable(key: Key): boolean {
    return this.#barrier === undefined || this.#precedes(key, this.#barrier.key);
  }

  /** Returns the failure that the merge is known to meet within its next `limit` records. */
  foreseeFailure(limit: number): Failure | undefined {
    if (this.#barrier === undefined) return undefined;
    let count = 0;
    for (const { page: { records, rest }, index } of this.#sources) {
      const reachable = records.slice(index).filter(({ key }) => this.#isReachable(key)).length;
      if (index + reachable === records.length && rest.length > 0) return undefined;
      count += reachable;
    }
    return count < limit ? this.#barrier.failure : undefined;
  }

  /** Fetches the pages that the merge needs. Resolves to the first failure, if any. */
  async fill(): Promise<Failure | undefined> {
    while (this.#remaining.length > 0) {
      const remaining = this.#remaining;
      const before = this.#barrier?.key;
      const responses = await Promise.all(remaining.map((rest) => this.#fetch(rest, before)));
      for (const failure of responses.flatMap(({ failures }) => [...failures.values()])) {
        const [key] = listOverdueKeys(failure);
        if (key === undefined) return failure;
        if (this.#isReachable(key)) this.#barrier = { key, failure };
      }
      this.#remaining = responses.flatMap(({ failures }, i) =>
        failures.size === 0 ? [] : { ...remaining[i], partitions: [...failures.keys()] }
      );
      for (const { pages } of responses) for (const page of pages) this.#accept(page);
    }
    const next = this.#sources.first;
    const hasNext = next !== undefined && this.#isReachable(next.page.records[next.index].key);
    return hasNext ? undefined : this.#barrier?.failure;
  }

  #accept(page: MultiPartitionPage): void {
    for (const { partition, appliedIndex } of page.parts) {
      if (!this.#applied.has(partition)) this.#applied.set(partition, appliedIndex);
    }
    const sizeBytes = page.records.reduce((sum, record) => sum + recordSizeBytes(record), 0);
    this.heldBytes += sizeBytes;
    if (page.records.length > 0) this.#sources.push({ page, sizeBytes, index: 0 });
    // A page can be empty if all records that it examined have expired.
    else this.#remaining.push(...page.rest);
  }

  /**
   * Takes up to `limit` records in order, stopping early when a page is exhausted or `sizeBytesMax`
   * is reached. Call it after a successful {@linkcode fill}.
   */
  take(limit: number, sizeBytesMax: number): Scanned[] {
    const taken: Scanned[] = [];
    let sizeBytes = 0;
    while (taken.length < limit && sizeBytes < sizeBytesMax && this.#remaining.length === 0) {
      const source = this.#sources.first;
      if (source === undefined) break;
      const { records, positions, parts, rest } = source.page;
      const record = records[source.index];
      if (!this.#isReachable(record.key)) break;
      taken.push({ record, timeMs: parts[positions[source.index]].timeMs });
      sizeBytes += record.key.length + contentLength(record);
      if (++source.index < records.length) this.#sources.siftDownFirst();
      else {
        this.#sources.shift();
        this.heldBytes -= source.sizeBytes;
        this.#remaining.push(...rest);
      }
    }
    // Reach: SCAN_CHUNK_RECORDS
    return taken;
  }
}
