// In-memory cache of a group's recent log entries, which serves as the Raft core's `Storage`.
//
// `catch_up.ts` serves the followers that need evicted entries.

import { assert } from "../base/assert.ts";
import type { LogIndex, ReplicaId, Term } from "../base/ids.ts";
import {
  type CompactedEntries,
  type ConfState,
  type Entry,
  type HardState,
  MemoryStorage,
  type Snapshot,
  type SnapshotMetadata,
  type Storage,
} from "../raft/mod.ts";
import { NO_BYTES } from "../base/bytes.ts";
import type { SnapshotPoint } from "./storage_interfaces.ts";

/** Fraction of `bytesMax` that remains after an eviction. The slack makes evictions infrequent. */
const KEPT_SHARE = 1 / 2;

/** Source of everything before the cache. The methods have the contracts of those in `Storage`. */
export interface CompactedLog {
  readonly entries: NonNullable<Storage["compactedEntries"]>;
  readonly snapshot: Storage["snapshot"];
}

/** A replica's log as recovered from the WAL. */
export interface RecoveredLog {
  readonly hardState: HardState;
  /** Snapshot that precedes the entries, which `Replica.recover` receives later. */
  readonly snapshot: SnapshotPoint;
  readonly lastIndex: LogIndex;
}

export class LogCacheStorage implements Storage {
  readonly #memory = new MemoryStorage();
  readonly #hardState: HardState;
  readonly #confState: ConfState;
  readonly #compacted: CompactedLog;

  constructor(recovered: RecoveredLog, compacted: CompactedLog) {
    const { hardState, snapshot, lastIndex } = recovered;
    assert(
      hardState.commit <= lastIndex,
      `${hardState.commit} is committed, but the log ends at ${lastIndex}: it was truncated or lost`,
    );
    this.#hardState = { ...hardState, commit: Math.min(hardState.commit, snapshot.index) };
    this.#confState = snapshot.configuration.confState;
    this.#compacted = compacted;
    if (snapshot.index > 0) this.applySnapshot(toSnapshotMetadata(snapshot));
  }

  initialState(): { hardState: HardState; confState: ConfState } {
    return { hardState: this.#hardState, confState: this.#confState };
  }

  entries(lo: LogIndex, hi: LogIndex, maxBytes: number): readonly Entry[] | null {
    return this.#memory.entries(lo, hi, maxBytes);
  }

  term(index: LogIndex): Term {
    return this.#memory.term(index);
  }

  lastIndex(): LogIndex {
    return this.#memory.lastIndex();
  }

  firstIndex(): LogIndex {
    return this.#memory.firstIndex();
  }

  snapshot(to: ReplicaId): Snapshot | null {
    return this.#compacted.snapshot(to);
  }

  compactedEntries(
    to: ReplicaId,
    match: LogIndex,
    next: LogIndex,
    maxBytes: number,
  ): CompactedEntries | "pending" | null {
    return this.#compacted.entries(to, match, next, maxBytes);
  }

  /** Size of the entries in memory. */
  get heldBytes(): number {
    return this.#memory.heldBytes;
  }

  append(entries: readonly Entry[]): void {
    this.#memory.append(entries);
  }

  applySnapshot(metadata: SnapshotMetadata): void {
    this.#memory.applySnapshot({ data: NO_BYTES, metadata });
  }

  /** Evicts entries up to at most `appliedIndex` when the cache exceeds `bytesMax`. */
  trim(appliedIndex: LogIndex, bytesMax: number): void {
    const { heldBytes } = this.#memory;
    // Reach: LOG_WINDOW_BYTES_MAX, LOG_WINDOW_BYTES_MIN
    if (heldBytes <= bytesMax) return;
    const first = this.#memory.firstIndex();
    // Assume that entries have similar sizes, so a fraction of the bytes is that fraction of the
    // entries.
    const share = 1 - KEPT_SHARE * bytesMax / heldBytes;
    const count = Math.floor((this.#memory.lastIndex() - first + 1) * share);
    const upTo = Math.min(appliedIndex, first + count);
    if (upTo >= first) this.#memory.compact(upTo);
  }
}

/** Converts a snapshot point to the Raft core's snapshot metadata. */
export function toSnapshotMetadata(point: SnapshotPoint): SnapshotMetadata {
  return { index: point.index, term: point.term, confState: point.configuration.confState };
}
