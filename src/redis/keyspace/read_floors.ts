// Proves that concurrent reads of several partitions saw one state, without a second round to
// validate them (invariant: one-round-reads).
//
// Before it sends the reads, the node takes a *floor* for each partition: an index that the
// partition is known to have committed. A linearizable read sees a state at or after its floor. If
// its keys have not changed since the floor, they were current when the floors were taken. If that
// holds in every partition, this instant is the linearization point.
//
// A two-phase commit reaches its partitions at different times, but prepares in all of them before
// it commits in any. If one of its writes is below a floor, each other write is therefore below its
// own floor, or above it, or locked. A read waits for a lock, and so never sees the old value.
//
// A floor that is too low only costs the validation. No clock is involved.

import type { LogIndex, PartitionId } from "../../base/ids.ts";
import type { Key, ReadSet } from "../../store/types.ts";
import type { KeyspaceOptions } from "./keyspace_results.ts";

type Options = Pick<KeyspaceOptions, "service" | "acknowledged">;

/** A linearizable read that has found its keys unlocked, with the floor that was taken before it. */
export interface FlooredRead extends ReadSet {
  readonly partition: PartitionId;
  readonly floor: LogIndex;
}

export class ReadFloors {
  readonly #options: Options;
  /** For each partition, the highest index that a read has seen. A node may have no replica. */
  readonly #readIndexes = new Map<PartitionId, LogIndex>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Returns the partition's floor. Take all floors before sending the first read. */
  take(partition: PartitionId): LogIndex {
    const { service, acknowledged } = this.#options;
    return Math.max(
      service.applied(partition)?.appliedIndex ?? 0,
      acknowledged?.get(partition) ?? 0,
      this.#readIndexes.get(partition) ?? 0,
    );
  }

  /** Raises the floor of later reads to the applied index of a read. */
  raise(partition: PartitionId, index: LogIndex): void {
    if (index > (this.#readIndexes.get(partition) ?? 0)) this.#readIndexes.set(partition, index);
  }

  /** Returns how many leading keys of a read have provably not changed since its floor. */
  countUnchanged({ partition, appliedIndex, floor, keys }: FlooredRead): number {
    // Revisions are comparable with applied indexes (invariant: revision-offset).
    if (appliedIndex <= floor) return keys.length;
    const firstNewer = keys.findIndex(({ revision }) => revision > floor);
    const older = firstNewer < 0 ? keys : keys.slice(0, firstNewer);
    const absent = new Set<Key>();
    for (const { key, revision } of older) if (revision === 0) absent.add(key);
    if (absent.size === 0) return older.length;
    // An absent key has no revision. Only a replica that has reached the read knows its history.
    const state = this.#options.service.applied(partition);
    const hasHistory = state !== undefined && state.appliedIndex >= appliedIndex;
    if (hasHistory && state.hasStayedAbsent(absent, floor)) return older.length;
    return older.findIndex(({ revision }) => revision === 0);
  }
}

/**
 * Returns the reads that need a validation, given the `recent` ones, whose keys may have changed
 * since their floors. A sole recent read is the linearization point if the others are still valid.
 */
export function listToValidate<Read>(
  reads: readonly Read[],
  recent: readonly Read[],
): readonly Read[] {
  if (recent.length === 0) return [];
  return recent.length === 1 ? reads.filter((read) => read !== recent[0]) : reads;
}
