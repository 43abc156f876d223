// In-memory cache of a group's recent log entries, which serves as the Raft core's `Storage`.
//
// Evicted entries are not read back from the WAL. A follower that needs them is sent the latest
// durable snapshot instead, and the entries after that snapshot stay cached until the follower has
// them.

import type { LogIndex, ReplicaId, Term } from "../base/ids.ts";
import {
  type ConfState,
  type Entry,
  type HardState,
  MemoryStorage,
  type Snapshot,
  type SnapshotMetadata,
  type Storage,
} from "../raft/mod.ts";
import { NO_BYTES } from "../base/bytes.ts";
import { isMember } from "./configuration.ts";
import type { SnapshotPoint } from "./storage_interfaces.ts";

/** Fraction of `bytesMax` that remains after an eviction. The slack makes evictions infrequent. */
const KEPT_SHARE = 1 / 2;

/** Size limits for the cache. See `trim`. */
export interface LogCacheLimits {
  /** Normal limit, which covers slightly lagging followers. */
  readonly bytesMax: number;
  /** Higher limit that applies while a follower catches up from a snapshot. */
  readonly helpingBytesMax: number;
}

/** A replica's log as recovered from the WAL. */
export interface RecoveredLog {
  readonly hardState: HardState;
  /** Snapshot that precedes `entries`. */
  readonly snapshot: SnapshotPoint;
  readonly entries: readonly Entry[];
}

export class LogCacheStorage implements Storage {
  readonly #memory = new MemoryStorage();
  readonly #hardState: HardState;
  readonly #confState: ConfState;
  /** Returns the position of the snapshot that a follower would be sent now, if there is one. */
  readonly #findOffer: (to: ReplicaId) => SnapshotPoint | undefined;
  readonly #onSnapshotWanted: () => void;
  /**
   * Followers that need a snapshot, each with the index after which entries must be retained: the
   * index of its snapshot, or the start of the cache if no snapshot is ready. Empty unless this
   * replica has been the leader.
   */
  readonly #retainedAfter = new Map<ReplicaId, LogIndex>();

  constructor(
    recovered: RecoveredLog,
    findOffer: (to: ReplicaId) => SnapshotPoint | undefined,
    onSnapshotWanted: () => void,
  ) {
    this.#hardState = recovered.hardState;
    this.#confState = recovered.snapshot.configuration.confState;
    this.#findOffer = findOffer;
    this.#onSnapshotWanted = onSnapshotWanted;
    if (recovered.snapshot.index > 0) {
      this.applySnapshot(toSnapshotMetadata(recovered.snapshot));
    }
    if (recovered.entries.length > 0) this.#memory.append(recovered.entries);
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
    const point = this.#findOffer(to);
    if (
      point === undefined || point.index < this.#memory.firstIndex() - 1 ||
      // A replica ignores a snapshot whose configuration does not include it.
      !isMember(point.configuration.confState, to)
    ) {
      this.#retainedAfter.set(to, this.#memory.firstIndex() - 1);
      this.#onSnapshotWanted();
      return null;
    }
    this.#retainedAfter.set(to, point.index);
    return { data: NO_BYTES, metadata: toSnapshotMetadata(point) };
  }

  /** Retains the entries after the snapshot at `index`, whose transfer to `to` begins now. */
  retainAfter(to: ReplicaId, index: LogIndex): void {
    this.#retainedAfter.set(to, index);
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

  /**
   * Stops retaining entries for an unreachable replica. The core requests a snapshot again later.
   */
  stopRetaining(id: ReplicaId): void {
    this.#retainedAfter.delete(id);
  }

  /**
   * Evicts applied entries when the cache exceeds `bytesMax`.
   *
   * Entries needed by a follower that is receiving a snapshot are retained, up to
   * `helpingBytesMax`. Otherwise they could be evicted during every transfer, and the follower
   * would never catch up. `matchOf` returns a follower's match index, or undefined if it is no
   * longer a member.
   */
  trim(
    appliedIndex: LogIndex,
    { bytesMax, helpingBytesMax }: LogCacheLimits,
    matchOf: (id: ReplicaId) => LogIndex | undefined,
  ): void {
    const { heldBytes } = this.#memory;
    if (heldBytes <= bytesMax) return;
    const first = this.#memory.firstIndex();
    // Assume that entries have similar sizes, so a fraction of the bytes is that fraction of the
    // entries.
    const share = 1 - KEPT_SHARE * bytesMax / heldBytes;
    const count = Math.floor((this.#memory.lastIndex() - first + 1) * share);
    let upTo = Math.min(appliedIndex, first + count);
    if (heldBytes > helpingBytesMax) this.#retainedAfter.clear();
    for (const [id, promised] of this.#retainedAfter) {
      const match = matchOf(id);
      if (match === undefined || match >= upTo) this.#retainedAfter.delete(id);
      else upTo = Math.min(upTo, Math.max(promised, match));
    }
    if (upTo >= first) this.#memory.compact(upTo);
  }
}

/** Converts a snapshot point to the Raft core's snapshot metadata. */
export function toSnapshotMetadata(point: SnapshotPoint): SnapshotMetadata {
  return { index: point.index, term: point.term, confState: point.configuration.confState };
}
