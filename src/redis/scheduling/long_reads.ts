// The records of one attempt of a long request (`long_request.ts`).
//
// The attempt reads the node's live replicas between its pauses, so it may see a mix of states,
// which validation rejects. A large collection is frozen when its record is read. The first use of
// a partition, a cold value and a key without a local replica each suspend the request for a fetch.
//
// An attempt on a pinned snapshot fetches every key from that snapshot, and needs no validation.

import type { LogIndex, PartitionId } from "../../base/ids.ts";
import {
  READ_RECORDS_MAX,
  REDIS_BATCH_SIZE_BYTES_MAX,
  REDIS_LONG_HELD_BYTES_MAX,
} from "../../base/limits.ts";
import { failure } from "../../node/api/errors.ts";
import type { AppliedState, ConsistentCut, Failure } from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import { isCollectionMarker, type Lists, storedLength } from "../../store/mod.ts";
import type { Key, PartitionTimeMs, ReadSet, RecordView } from "../../store/types.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { FetchedItems } from "../keyspace/large_collection_transfer.ts";
import { PartitionTimes } from "../keyspace/partition_times.ts";
import type { Source } from "../speculation/read_tracker.ts";

export const TOO_MUCH_HELD = failure(
  "read-too-large",
  "none",
  `the request reads and writes more than ${REDIS_LONG_HELD_BYTES_MAX} bytes; nothing was done`,
);

/** Number of declared keys that one read-ahead considers. */
const READ_AHEAD_KEYS_MAX = 256;

const NOT_PINNED = failure("history-gone", "none", "the snapshot lacks a partition");

/** A pinned snapshot, with the monotonic times at which it was requested and received. */
export interface Snapshot extends ConsistentCut {
  readonly sentMs: number;
  readonly receivedMs: number;
}

/** A partition's state when the attempt first used it. Every later read is at least as new. */
interface OpenPartition {
  readonly appliedIndex: LogIndex;
  /** Whether the local replica has reached that state. */
  readonly isLocal: boolean;
}

export class LongReads implements Source {
  readonly #keyspace: Keyspace;
  readonly #clock: Clock;
  readonly #items: ReadonlyMap<Key, FetchedItems>;
  readonly #partitions = new Map<PartitionId, OpenPartition>();
  /** Records that were fetched, and those of large collections. */
  readonly #records = new Map<Key, RecordView | undefined>();
  readonly #lists = new Map<Key, Lists>();
  readonly #times = new PartitionTimes();
  readonly #snapshot: Snapshot | undefined;
  #fetchedBytes = 0;
  /** The applied index of all reads so far, or "mixed" unless they saw one unlocked state. */
  #readAt: LogIndex | "mixed" | undefined;

  /** `items` has the large collections that earlier attempts have fetched or frozen. */
  constructor(
    keyspace: Keyspace,
    clock: Clock,
    items: ReadonlyMap<Key, FetchedItems>,
    snapshot?: Snapshot,
  ) {
    this.#keyspace = keyspace;
    this.#clock = clock;
    this.#items = items;
    this.#snapshot = snapshot;
    for (const [partition, { appliedIndex, timeMs }] of snapshot?.partitions ?? []) {
      this.#partitions.set(partition, { appliedIndex, isLocal: false });
      this.#times.add(partition, { ...snapshot!, timeMs });
    }
  }

  /** The time of the partitions that are open. */
  get timeMs(): PartitionTimeMs {
    return this.#times.timeMs;
  }

  skewMs(key: Key): number {
    return this.#times.skewMs(this.#keyspace.homeOf(key));
  }

  #findState(key: Key): AppliedState | undefined {
    const partition = this.#keyspace.homeOf(key);
    return this.#partitions.get(partition)?.isLocal ? this.#keyspace.applied(partition) : undefined;
  }

  /** Like `#findState`, for a read that joins the read set. */
  #readLocal(key: Key): AppliedState | undefined {
    const state = this.#findState(key);
    if (state === undefined) return undefined;
    const { appliedIndex } = state;
    if ((this.#readAt ??= appliedIndex) !== appliedIndex || state.isLocked(key)) {
      this.#readAt = "mixed";
    }
    return state;
  }

  has(key: Key): boolean {
    return this.#records.has(key) || this.#findState(key)?.coldSizeBytes(key) === 0;
  }

  get(key: Key): RecordView | undefined {
    if (this.#records.has(key)) return this.#records.get(key);
    const record = this.#readLocal(key)?.get(key);
    if (isCollectionMarker(record?.value)) this.#keep(key, record);
    return record;
  }

  findColdMetadata(key: Key): RecordView | undefined {
    return this.has(key) ? undefined : this.#readLocal(key)?.metadata(key);
  }

  lists(key: Key): Lists | undefined {
    const fetched = this.#items.get(key);
    const isCurrent = fetched?.revision === this.#records.get(key)?.revision;
    return this.#lists.get(key) ?? (isCurrent ? fetched?.lists : undefined);
  }

  #keep(key: Key, record: RecordView | undefined): void {
    this.#records.set(key, record);
    this.#fetchedBytes += storedLength(record?.value ?? "");
    const lists = isCollectionMarker(record?.value) && this.#keyspace.lists(record!, true);
    if (lists) this.#lists.set(key, lists);
  }

  /** Makes the keys readable. Without `withValues`, cold values stay on disk. */
  async fetch(keys: Iterable<Key>, withValues: boolean): Promise<Failure | undefined> {
    const failures = await Promise.all(Array.from(
      Map.groupBy(keys, (key) => this.#keyspace.homeOf(key)),
      ([partition, own]) => this.#fetchFrom(partition, own, withValues),
    ));
    return failures.find((failure) => failure !== undefined);
  }

  /** Fetches the next cold values among `keys`, which the request will probably read too. */
  async readAhead(keys: Iterator<Key>): Promise<void> {
    const cold: Key[] = [];
    let sizeBytes = 0;
    for (let i = 0; i < READ_AHEAD_KEYS_MAX && sizeBytes < REDIS_BATCH_SIZE_BYTES_MAX; i++) {
      const { done, value: key } = keys.next();
      if (done) break;
      if (this.has(key)) continue;
      cold.push(key);
      sizeBytes += this.#findState(key)?.coldSizeBytes(key) ?? 0;
    }
    // A failure is reported only if the value is needed.
    await this.fetch(cold, true);
  }

  async #fetchFrom(
    partition: PartitionId,
    keys: readonly Key[],
    withValues: boolean,
  ): Promise<Failure | undefined> {
    if (!this.#partitions.has(partition)) {
      if (this.#snapshot !== undefined) return NOT_PINNED;
      const sentMs = this.#clock.monotonicMs();
      const confirmed = await this.#keyspace.confirm(partition);
      if (!confirmed.ok) return confirmed;
      const { appliedIndex, timeMs } = confirmed;
      this.#times.add(partition, { timeMs, sentMs, receivedMs: this.#clock.monotonicMs() });
      const isLocal = await this.#keyspace.awaitApplied(partition, appliedIndex) !== undefined;
      this.#partitions.set(partition, { appliedIndex, isLocal });
    }
    if (!withValues && this.#findState(keys[0]) !== undefined) return undefined;
    const missing = keys.filter((key) => !this.has(key));
    for (let at = 0, count = READ_RECORDS_MAX; at < missing.length;) {
      const piece = missing.slice(at, at + count);
      const records = await this.#read(partition, piece);
      if ("ok" in records) {
        if (records.code !== "read-too-large" || piece.length === 1) return records;
        count = piece.length >>> 1;
        continue;
      }
      const found = new Map(records.map((record) => [record?.key, record]));
      for (const key of piece) this.#keep(key, found.get(key));
      if (this.#fetchedBytes > REDIS_LONG_HELD_BYTES_MAX) return TOO_MUCH_HELD;
      at += piece.length;
    }
    return undefined;
  }

  async #read(
    partition: PartitionId,
    keys: readonly Key[],
  ): Promise<readonly (RecordView | undefined)[] | Failure> {
    this.#readAt = "mixed";
    const deadlineMs = this.#clock.monotonicMs() + this.#keyspace.requestOptions.timeoutMs;
    const local = await this.#findState(keys[0])?.fetch(keys, deadlineMs);
    // A replica that has stopped meanwhile returns no records.
    if (local !== undefined && this.#findState(keys[0]) !== undefined) return local;
    const remote = await this.#keyspace.read(partition, keys, this.#snapshot?.id);
    if (!remote.ok) return remote;
    await this.#keyspace.awaitCollections(remote.records);
    return remote.records;
  }

  /** Returns whether the attempt has seen one state, which is at least as new as its request. */
  async validate({ keys }: ReadSet): Promise<boolean | Failure> {
    if (this.#snapshot !== undefined) return true;
    if (this.#partitions.size === 1 && this.#readAt !== "mixed") return true;
    const results = await Promise.all(Array.from(
      Map.groupBy(keys, ({ key }) => this.#keyspace.homeOf(key)),
      ([partition, own]) => {
        const { appliedIndex } = this.#partitions.get(partition)!;
        return this.#keyspace.unchanged(partition, { appliedIndex, keys: own });
      },
    ));
    return results.find((result) => !result.ok) ??
      results.every((result) => result.ok && result.unchanged);
  }
}
