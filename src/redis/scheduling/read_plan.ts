// What the earlier attempts of a batch or a long request have learned about its reads. Each attempt
// starts from the plan (`reads.ts`), and so finds what its predecessors have missed.

import type { LogIndex, PartitionId } from "../../base/ids.ts";
import type { Failure } from "../../node/service.ts";
import type { Key } from "../../store/types.ts";
import { RemoteCollection } from "../collections/remote_collection.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Lists } from "../../store/mod.ts";
import { FetchedValues } from "../speculation/fetched_values.ts";

export class ReadPlan {
  /** The keys that are known before an attempt, which fetches them together. */
  readonly keys = new Set<Key>();
  /** By partition, the lowest applied index of a state to execute on. */
  readonly indexesMin: Map<PartitionId, LogIndex>;
  /** The partitions whose lowest index covers all writes acknowledged before the request came. */
  readonly confirmed = new Set<PartitionId>();
  /** The large collections on other nodes that an attempt has opened. */
  readonly collections = new Map<Key, RemoteCollection>();
  /** The large collections that a long request has frozen for a snapshot, or fetched in pages. */
  readonly items = new Map<Key, { readonly revision: number; readonly lists: Lists }>();
  /** The cold values of the local replicas, once a batch has missed one. */
  values: FetchedValues | undefined;

  constructor(indexesMin?: ReadonlyMap<PartitionId, LogIndex>) {
    this.indexesMin = new Map(indexesMin);
  }

  addKeys(keys: Iterable<Key>): void {
    for (const key of keys) this.keys.add(key);
  }

  raiseIndex(partition: PartitionId, index: LogIndex): void {
    this.indexesMin.set(partition, Math.max(index, this.indexesMin.get(partition) ?? 0));
  }

  findCollection(key: Key): RemoteCollection {
    let collection = this.collections.get(key);
    if (collection === undefined) this.collections.set(key, collection = new RemoteCollection());
    return collection;
  }

  /** Returns the key of a collection for which the request should run at a replica. */
  findExhausted(): Key | undefined {
    return this.collections.entries().find(([, { isExhausted }]) => isExhausted)?.[0];
  }

  /**
   * Fetches the cold values among the keys that a batch has missed. The first is certainly needed.
   */
  async fetchValues(
    keyspace: Keyspace,
    missing: readonly Key[],
    nowMs: number,
  ): Promise<Failure | undefined> {
    for (const [partition, own] of Map.groupBy(missing, (key) => keyspace.homeOf(key))) {
      const state = keyspace.applied(partition);
      const cold = own.filter((key) => state !== undefined && state.coldSizeBytes(key) > 0);
      if (cold.length === 0) continue;
      this.values ??= new FetchedValues(nowMs + keyspace.requestOptions.timeoutMs);
      const failure = await this.values.fetch(state!, cold, nowMs);
      if (failure !== undefined && cold[0] === missing[0]) return failure;
    }
    return undefined;
  }
}
