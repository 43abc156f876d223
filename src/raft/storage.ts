// Read-only interface from the Raft core to stable storage. The application performs the writes
// that each `Ready` requests.

import type { LogIndex, ReplicaId, Term } from "../base/ids.ts";
import type { ConfState, Entry, HardState, Snapshot } from "./types.ts";

/** Value that `Storage.term` returns for an index outside the stored log. */
export const UNKNOWN_TERM: Term = -1;

/** Consecutive entries before `firstIndex()`, and the term of the entry that precedes them. */
export interface CompactedEntries {
  readonly prevTerm: Term;
  readonly entries: readonly Entry[];
}

/**
 * The durable part of a replica's log.
 *
 * *Contract:* `firstIndex() - 1` is the last index covered by the stored snapshot (initially 0),
 * and its term is known. The entries and snapshot of a `Ready` must be visible here before they are
 * reported as durable. The only other permitted change is compaction, which may advance
 * `firstIndex()` up to the applied index.
 */
export interface Storage {
  /** Returns the state persisted when the replica last stopped. Called once. */
  initialState(): { hardState: HardState; confState: ConfState };
  /**
   * Returns the entries in `[lo, hi)`, limited to an encoded size of `maxBytes` but at least one.
   * Returns null if `lo < firstIndex()`. `hi` is at most `lastIndex() + 1`. The result must not be
   * modified later.
   */
  entries(lo: LogIndex, hi: LogIndex, maxBytes: number): readonly Entry[] | null;
  /**
   * Returns the term at `index`, or {@linkcode UNKNOWN_TERM} outside
   * `[firstIndex() - 1, lastIndex()]`.
   */
  term(index: LogIndex): Term;
  lastIndex(): LogIndex;
  firstIndex(): LogIndex;
  /**
   * Returns a snapshot to send to replica `to`, or null if none is available yet, in which case the
   * core retries after the next heartbeat. The snapshot's index must be at least
   * `firstIndex() - 1`, unless `compactedEntries` can supply the entries in between. Its
   * configuration must include `to`, or the replica ignores it.
   */
  snapshot(to: ReplicaId): Snapshot | null;
  /**
   * Returns compacted entries from `next` for replica `to`, which has acknowledged up to `match`.
   * Returns null if the replica needs a snapshot. After "pending" or an empty list, the application
   * calls `RawNode.resumeAppends` once it has more. This optional extension is not in etcd-raft.
   */
  compactedEntries?(
    to: ReplicaId,
    match: LogIndex,
    next: LogIndex,
    maxBytes: number,
  ): CompactedEntries | "pending" | null;
}
