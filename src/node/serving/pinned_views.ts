// Pinned views: the copy-on-write clones of partitions that snapshot scans read page by page
// (invariant: pinned-views). This module bounds their number, lifetime and memory. A view retains
// the records that were replaced after it was taken, and the memory ledger may revoke it.
//
// A snapshot is pinned until its scan releases it. A released snapshot no longer counts against any
// limit, but stays readable until it has to be evicted, because a client may retry the last page,
// read the items of a large collection on that page, or resume a scan that it abandoned.
//
// The snapshots of read-only transactions have the same limits, but are counted apart from those of
// scans. Such a snapshot is freed when all of its holders have released it. While nobody reads it,
// a new snapshot may evict it.

import { registerGauges } from "../../base/gauges.ts";
import type { LogIndex, PartitionId } from "../../base/ids.ts";
import {
  PINNED_FILE_BYTES_MAX,
  PINNED_VIEWS_MAX,
  SNAPSHOTS_PER_TOKEN_MAX,
} from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import { Store, type StoreState } from "../../store/mod.ts";
import { ALL_HOLDERS, parseCutHolders, parseCutOwner } from "../api/cut_name.ts";
import { type Claim, MemoryLedger, type ReaderState } from "../memory_ledger.ts";

export interface PinnedView {
  readonly store: Store;
  readonly appliedIndex: LogIndex;
  /** The partition time at which the view was taken. */
  readonly timeMs: number;
}

interface View extends PinnedView {
  readonly state: StoreState;
  /** Whether the validation round found the partition unchanged. */
  isProven: boolean;
  timer: TimerHandle;
}

/** The views of one snapshot on this node. */
interface Snapshot {
  readonly name: string;
  readonly owner: string | undefined;
  readonly views: Map<PartitionId, View>;
  /** Number of transactions that have not released the snapshot. Undefined for a scan. */
  holders: number | undefined;
  /** Time since the latest read, in steps of `MEMORY_CHECK_INTERVAL_MS`. */
  idleMs: number;
  isPinned: boolean;
  /** The sequence number of the latest read, or 0 if the snapshot was never read. */
  lastRead: number;
}

/** How long a view is kept before its first read, which never comes if its coordinator fails. */
const UNREAD_MS_MAX = 10_000;
/** How long a view is kept after a read, while the client processes the page. */
const IDLE_MS_MAX = 300_000;
/** How long the snapshot of transactions is safe from eviction after a read. */
const HELD_IDLE_MS_MAX = 5_000;
/** Time after its last read from which a released snapshot is probably not needed again. */
const FINISHED_IDLE_MS = 5_000;
/** Time after its last read from which the scan of a pinned snapshot counts as stalled. */
const STALLED_IDLE_MS = 30_000;
const MEMORY_CHECK_INTERVAL_MS = 1_000;

export class PinnedViews {
  readonly #clock: Pick<Clock, "setTimer">;
  readonly #snapshots = new Map<string, Snapshot>();
  readonly #retainedBytesMax: number;
  #reads = 0;
  #isWatched = false;

  constructor(clock: Pick<Clock, "setTimer">, ledger = new MemoryLedger()) {
    this.#clock = clock;
    this.#retainedBytesMax = ledger.getBoundBytes("views");
    ledger.register("views", { listClaims: () => this.#listClaims() });
    registerGauges(clock, { "pinned snapshots": () => this.#snapshots.size });
  }

  /** The names of the snapshots that have not been released. */
  get pinned(): string[] {
    return [...this.#snapshots.values()].filter(({ isPinned }) => isPinned).map(({ name }) => name);
  }

  /**
   * Takes a view of `source`. Returns false if the node or the owner has too many pinned snapshots.
   */
  keep(
    snapshotId: string,
    partition: PartitionId,
    source: Store,
    { appliedIndex, timeMs }: Omit<PinnedView, "store">,
  ): boolean {
    this.drop(snapshotId, partition); // A repeated request replaces the view.
    const snapshot = this.#snapshots.get(snapshotId) ?? this.#admit(snapshotId);
    if (snapshot === undefined) return false;
    const state = source.freeze();
    const store = new Store(state);
    store.documentSizeBytesMax = source.documentSizeBytesMax;
    // A transaction may read a partition for the first time at any point.
    const keptMs = snapshot.holders === undefined ? UNREAD_MS_MAX : IDLE_MS_MAX;
    const timer = this.#clock.setTimer(keptMs, () => this.drop(snapshotId, partition));
    snapshot.views.set(partition, { store, appliedIndex, timeMs, state, timer, isProven: false });
    if (!this.#isWatched) this.#watchMemory();
    return true;
  }

  /**
   * Makes a view readable. A leader whose response was lost has an unproven view of another index.
   */
  prove(snapshotId: string, partition: PartitionId): void {
    const view = this.#snapshots.get(snapshotId)?.views.get(partition);
    if (view !== undefined) view.isProven = true;
  }

  /** Returns a view and restarts its idle timer, or returns undefined if the view is gone. */
  get(snapshotId: string, partition: PartitionId): PinnedView | undefined {
    const snapshot = this.#snapshots.get(snapshotId);
    const entry = snapshot?.views.get(partition);
    if (!entry?.isProven) return undefined;
    snapshot!.lastRead = ++this.#reads;
    snapshot!.idleMs = 0;
    if (snapshot!.holders !== undefined) snapshot!.isPinned = true;
    entry.timer.cancel();
    entry.timer = this.#clock.setTimer(IDLE_MS_MAX, () => this.drop(snapshotId, partition));
    return entry;
  }

  /**
   * Unpins the snapshot of a scan, so that a new snapshot may evict it, or gives up one holder's
   * share of a snapshot. Ignores an unknown name.
   */
  release(snapshotId: string): void {
    const isForAll = snapshotId.endsWith(ALL_HOLDERS);
    const snapshot = this.#snapshots.get(isForAll ? snapshotId.slice(0, -1) : snapshotId);
    if (snapshot === undefined) return;
    if (snapshot.holders === undefined) snapshot.isPinned = false;
    else if (--snapshot.holders === 0 || isForAll) this.#dropAll(snapshot);
  }

  #dropAll({ name, views }: Snapshot): void {
    for (const partition of [...views.keys()]) this.drop(name, partition);
  }

  /** Frees a view immediately. */
  drop(snapshotId: string, partition: PartitionId): void {
    const views = this.#snapshots.get(snapshotId)?.views;
    const view = views?.get(partition);
    if (views === undefined || view === undefined) return;
    view.timer.cancel();
    view.state.records.release();
    views.delete(partition);
    if (views.size === 0) this.#snapshots.delete(snapshotId);
  }

  /**
   * Adds a pinned snapshot. An owner at its own limit can evict only its own released snapshots.
   */
  #admit(name: string): Snapshot | undefined {
    const owner = parseCutOwner(name);
    const holders = parseCutHolders(name);
    const all = [...this.#snapshots.values()]
      .filter((other) => (other.holders === undefined) === (holders === undefined));
    const own = all.filter((snapshot) => snapshot.owner === owner);
    const isOwnerFull = owner !== undefined && own.length >= SNAPSHOTS_PER_TOKEN_MAX;
    if (isOwnerFull || all.length >= PINNED_VIEWS_MAX) {
      const victim = findEvictable(own) ?? (isOwnerFull ? undefined : findEvictable(all));
      if (victim === undefined) return undefined;
      this.#dropAll(victim);
    }
    const snapshot: Snapshot = {
      name,
      owner,
      views: new Map(),
      holders,
      idleMs: 0,
      isPinned: true,
      lastRead: 0,
    };
    this.#snapshots.set(name, snapshot);
    return snapshot;
  }

  /** Checks the memory and disk limits periodically for as long as there are views. */
  #watchMemory(): void {
    this.#isWatched = true;
    this.#clock.setTimer(MEMORY_CHECK_INTERVAL_MS, () => {
      for (const snapshot of this.#snapshots.values()) {
        snapshot.idleMs += MEMORY_CHECK_INTERVAL_MS;
        // Its holders may have crashed.
        if (snapshot.holders !== undefined && snapshot.idleMs > HELD_IDLE_MS_MAX) {
          snapshot.isPinned = false;
        }
      }
      this.#bound("outlivedBytes", this.#retainedBytesMax);
      this.#bound("contendedFileBytes", PINNED_FILE_BYTES_MAX);
      this.#isWatched = false;
      if (this.#snapshots.size > 0) this.#watchMemory();
    });
  }

  *#listClaims(): Generator<Claim> {
    for (const snapshot of this.#snapshots.values()) {
      const reader = classifyReader(snapshot);
      for (const [partition, { state }] of snapshot.views) {
        const revoke = () => this.drop(snapshot.name, partition);
        yield { sizeBytes: state.records.outlivedBytes, reader, partition, revoke };
      }
    }
  }

  /** Drops views until the rest fit a limit: released views first, then the largest. */
  #bound(measure: "outlivedBytes" | "contendedFileBytes", bytesMax: number): void {
    const views = [...this.#snapshots.values()].flatMap(({ name, isPinned, views }) =>
      Array.from(views, ([partition, { state }]) => {
        return { name, partition, isPinned, sizeBytes: state.records[measure] };
      })
    ).sort((a, b) => Number(a.isPinned) - Number(b.isPinned) || b.sizeBytes - a.sizeBytes);
    let totalBytes = views.reduce((total, { sizeBytes }) => total + sizeBytes, 0);
    for (const { name, partition, sizeBytes } of views) {
      if (totalBytes <= bytesMax) return;
      // Reach: PINNED_VIEWS_RETAINED_BYTES_MAX
      if (sizeBytes > 0) this.drop(name, partition);
      totalBytes -= sizeBytes;
    }
  }
}

/** Returns how far a snapshot's reader is. A scan may still read the collections on its last page. */
function classifyReader({ holders, idleMs, isPinned }: Snapshot): ReaderState {
  if (isPinned) return idleMs > STALLED_IDLE_MS ? "stalled" : "active";
  if (holders === undefined && idleMs > FINISHED_IDLE_MS) return "finished";
  return idleMs > MEMORY_CHECK_INTERVAL_MS ? "stalled" : "active";
}

/** Returns the released snapshot that was read least recently. */
function findEvictable(snapshots: readonly Snapshot[]): Snapshot | undefined {
  return snapshots.filter(({ isPinned }) => !isPinned).sort((a, b) => a.lastRead - b.lastRead)[0];
}
