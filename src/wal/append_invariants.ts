// Asserts the WAL's invariants before a record is added to a batch: a group's entries have no gaps,
// its term never decreases, and a deleted replica ID is never reused.

import { assert } from "../base/assert.ts";
import type { LogIndex, PartitionId, ReplicaId, Term } from "../base/ids.ts";
import type { LogState } from "./log_state.ts";
import type { GroupAppend, SnapshotMarker } from "./types.ts";

/** Last index and current term of a group, including records that are not yet written. */
interface Tip {
  readonly replicaId: ReplicaId;
  lastIndex: LogIndex;
  term: Term;
}

export class AppendInvariants {
  readonly #tips = new Map<PartitionId, Tip>();
  readonly #tombstones: Map<PartitionId, ReplicaId>;

  constructor(state: LogState) {
    for (const { group, replicaId, lastIndex, hardState } of state.groups.values()) {
      this.#tips.set(group, { replicaId, lastIndex, term: hardState.term });
    }
    this.#tombstones = new Map(state.tombstones);
  }

  append({ group, hardState, entries, snapshot }: GroupAppend): void {
    const tip = this.#tip(group);
    if (hardState) {
      assert(hardState.term >= tip.term, `group ${group}: the term must not decrease`);
      tip.term = hardState.term;
    }
    if (snapshot) tip.lastIndex = snapshot.index;
    if (entries.length === 0) return;
    const first = entries[0].index;
    assert(
      first >= 1 && first <= tip.lastIndex + 1,
      `group ${group}: gap before entry ${first}`,
    );
    tip.lastIndex = entries[entries.length - 1].index;
  }

  snapshotTaken(group: PartitionId, { index }: SnapshotMarker): void {
    const tip = this.#tip(group);
    tip.lastIndex = Math.max(tip.lastIndex, index);
  }

  /** Returns the group's last index, or undefined if the group does not exist. */
  lastIndex(group: PartitionId): LogIndex | undefined {
    return this.#tips.get(group)?.lastIndex;
  }

  known(group: PartitionId): void {
    this.#tip(group);
  }

  /** Returns true if a tombstone covers the replica ID. */
  isTombstoned(group: PartitionId, replicaId: ReplicaId): boolean {
    return replicaId <= (this.#tombstones.get(group) ?? 0);
  }

  created(group: PartitionId, replicaId: ReplicaId): void {
    assert(!this.#tips.has(group), `group ${group} already exists`);
    const buried = this.#tombstones.get(group) ?? 0;
    assert(replicaId > buried, `replica ${replicaId} of partition ${group} was deleted`);
    this.#tips.set(group, { replicaId, lastIndex: 0, term: 0 });
  }

  removed(group: PartitionId, replicaId: ReplicaId): void {
    const tip = this.#tips.get(group);
    if (tip !== undefined && tip.replicaId <= replicaId) this.#tips.delete(group);
    this.#tombstones.set(group, Math.max(replicaId, this.#tombstones.get(group) ?? 0));
  }

  #tip(group: PartitionId): Tip {
    const tip = this.#tips.get(group);
    assert(tip !== undefined, `group ${group} was never created`);
    return tip;
  }
}
