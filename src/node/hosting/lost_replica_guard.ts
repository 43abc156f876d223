// Guards against recreating a replica that a damaged part of the WAL may have erased completely.
// Such a replica must never restart empty under its old ID, because it would forget its votes and
// its acknowledged entries (invariant: damaged-replica-never-votes). No replica of a partition is
// created until it is known which one the WAL can have held.

import type { LogIndex, PartitionId, ReplicaId } from "../../base/ids.ts";
import type { ClusterMap } from "../../partition/mod.ts";

export class LostReplicaGuard {
  readonly #mayHaveLostGroups: boolean;
  /** Partitions for which the WAL's last replica is known, so that any later replica is new. */
  readonly #accounted = new Set<PartitionId>();
  /** An epoch that was current at some time since this node started, once one is known. */
  #newestEpoch: LogIndex | undefined;
  #isKnown: boolean;
  /** Whether the WAL no longer has to record that it may have lost replicas. */
  #isSettled: boolean;

  /**
   * @param mayHaveLostGroups whether a damaged part of the WAL may have held replicas of which no
   * trace remains
   */
  constructor(mayHaveLostGroups: boolean) {
    this.#mayHaveLostGroups = mayHaveLostGroups;
    this.#isKnown = !mayHaveLostGroups;
    this.#isSettled = !mayHaveLostGroups;
  }

  /** Whether a current map has shown which replicas the WAL can have held. */
  get isKnown(): boolean {
    return this.#isKnown;
  }

  /** Records that `epoch` was the cluster's current epoch at some time since this node started. */
  mapWasAt(epoch: LogIndex): void {
    this.#newestEpoch ??= epoch;
  }

  /** Records that the WAL's last replica of the partition is known. */
  account(partition: PartitionId): void {
    this.#accounted.add(partition);
  }

  /**
   * Returns whether a replica that the map assigns here is certain not to have been in the WAL
   * before.
   */
  isNew(partition: PartitionId): boolean {
    return !this.#mayHaveLostGroups || this.#accounted.has(partition);
  }

  /**
   * Uses `map` if it is at least as new as an epoch that was current since this node started. Such
   * a map names every replica that the lost part of the WAL can have held, or its successor. If it
   * assigns no replica of a partition to this node, or the one that is present, every later replica
   * of that partition is new.
   *
   * @param assigned the replicas that the map assigns to this node
   * @param present the replicas on this node
   */
  learnFrom(
    map: ClusterMap,
    assigned: ReadonlyMap<PartitionId, ReplicaId>,
    present: ReadonlyMap<PartitionId, { readonly replicaId: ReplicaId }>,
  ): void {
    if (this.#isKnown || this.#newestEpoch === undefined || map.epoch < this.#newestEpoch) return;
    this.#isKnown = true;
    for (const { partition } of map.partitions) {
      const replicaId = assigned.get(partition);
      if (replicaId === undefined || replicaId === present.get(partition)?.replicaId) {
        this.#accounted.add(partition);
      }
    }
  }

  /**
   * Returns true exactly once, when every replica that the WAL may have lost is accounted for.
   *
   * @param partitions the partitions that the map assigns to this node
   */
  trySettle(partitions: Iterable<PartitionId>): boolean {
    if (this.#isSettled || !this.#isKnown) return false;
    for (const partition of partitions) if (!this.isNew(partition)) return false;
    this.#isSettled = true;
    return true;
  }
}
