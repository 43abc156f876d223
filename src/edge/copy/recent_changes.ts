// The watch history of a copy: its latest changes in memory, at the positions that they have at
// home. A cursor therefore works both at the proxy and at home.

import type { PartitionId } from "../../base/ids.ts";
import { WATCH_BATCH_EVENTS_MAX, WATCH_BATCH_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { failure } from "../../node/api/errors.ts";
import type { EventsResponse, Failure, PendingEvents } from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import { isAfter, type WatchPosition } from "../../store/mod.ts";
import type { WatchFilter } from "../../store/types.ts";
import { matchesFilter } from "../../store/watch_history.ts";
import { shiftDeadline } from "./clock_offsets.ts";
import { type Change, type Contents, measureRecord } from "./contents.ts";

/** Size of the changes that are kept before the latest batch. A watcher behind them gets 410. */
const HISTORY_BYTES_MAX = 8 * 1024 * 1024;

const GONE = failure(
  "history-gone",
  "none",
  "this edge proxy lacks the changes after this position",
);

/** Home has these changes, but they are too many for the line, so the watch must not go there. */
export const SKIPPED = failure(
  "history-gone",
  "none",
  "this edge proxy has skipped versions of these keys, which its line could not carry in time",
);

interface PartitionHistory {
  /** Position of the newest change that is not kept. */
  floor: WatchPosition;
  changes: Change[];
  /** Position of the newest change that follows a gap, if any does. */
  lastGap?: WatchPosition;
}

function measureBatch(batch: readonly Change[]): number {
  return batch.reduce((sum, change) => sum + measureRecord(change), 0);
}

/** The history of one load. A new load has a new history. */
export class RecentChanges {
  readonly #clock: Clock;
  #contents: Contents;
  readonly #partitions = new Map<PartitionId, PartitionHistory>();
  /** The changes of each commit, oldest first. */
  readonly #batches: (readonly Change[])[] = [];
  #sizeBytes = 0;
  readonly #waiters = new Set<() => void>();

  constructor(contents: Contents, clock: Clock) {
    this.#clock = clock;
    this.#contents = contents;
    for (const [partition, floor] of contents.lastChange) {
      this.#partitions.set(partition, { floor, changes: [] });
    }
  }

  /** Adds the changes that have led to `contents`, and wakes the watchers. */
  add(contents: Contents, batch: readonly Change[]): void {
    this.#contents = contents;
    if (batch.length > 0) {
      while (this.#sizeBytes > HISTORY_BYTES_MAX) this.#dropOldest();
      for (const change of batch) {
        const { partition, revision, subIndex, followsGap } = change;
        const history = this.#partitions.get(partition)!;
        history.changes.push(change);
        if (followsGap) history.lastGap = { revision, subIndex };
      }
      this.#batches.push(batch);
      this.#sizeBytes += measureBatch(batch);
    }
    for (const retry of this.#waiters) retry();
  }

  /** Moves the deadlines of the changes, because a clock was set. */
  shiftDeadlines(shiftsMs: ReadonlyMap<PartitionId, number>): void {
    for (const history of this.#partitions.values()) {
      history.changes = history.changes.map((change) => shiftDeadline(change, shiftsMs));
    }
  }

  /** Fails all reads from now on, because the copy was replaced. */
  close(): void {
    this.#partitions.clear();
    for (const retry of this.#waiters) retry();
  }

  /** Works like `NodeService.events`. */
  read(
    partition: PartitionId,
    after: WatchPosition,
    filter: WatchFilter,
    waits: boolean,
  ): PendingEvents {
    const { promise, resolve } = Promise.withResolvers<EventsResponse | Failure>();
    let seen: WatchPosition | undefined;
    const attempt = () => {
      const response = this.#readBatch(partition, seen ?? after, filter);
      if (waits && response.ok && response.events.length === 0) {
        if (isAfter(response.position, after)) seen = response.position;
        return void this.#waiters.add(attempt);
      }
      this.#waiters.delete(attempt);
      resolve(response);
    };
    attempt();
    const cancel = () => void this.#waiters.delete(attempt);
    return { result: promise, seen: () => seen, refreshRevision: () => 0, cancel };
  }

  #readBatch(
    partition: PartitionId,
    after: WatchPosition,
    filter: WatchFilter,
  ): EventsResponse | Failure {
    const history = this.#partitions.get(partition);
    let position = this.#contents.findHead(partition);
    if (history === undefined || isAfter(history.floor, after) || isAfter(after, position)) {
      return GONE;
    }
    const { changes, lastGap } = history;
    const first = changes.findLastIndex((change) => !isAfter(change, after)) + 1;
    // A gap lies anywhere before its change, so the cursor must not pass even an earlier event.
    const hasGap = lastGap !== undefined && isAfter(lastGap, after) &&
      changes.some(({ key, followsGap }, i) =>
        i >= first && followsGap && matchesFilter(filter, key)
      );
    if (hasGap) return SKIPPED;
    const events: Change[] = [];
    let sizeBytes = 0;
    for (let i = first; i < changes.length; i++) {
      if (!matchesFilter(filter, changes[i].key)) continue;
      events.push(changes[i]);
      sizeBytes += measureRecord(changes[i]);
      if (events.length < WATCH_BATCH_EVENTS_MAX && sizeBytes < WATCH_BATCH_SIZE_BYTES_MAX) {
        continue;
      }
      position = { revision: changes[i].revision, subIndex: changes[i].subIndex };
      break;
    }
    return { ok: true, partition, timeMs: Math.floor(this.#clock.wallMs()), events, position };
  }

  #dropOldest(): void {
    const batch = this.#batches.shift()!;
    this.#sizeBytes -= measureBatch(batch);
    for (const [partition, own] of Map.groupBy(batch, ({ partition }) => partition)) {
      const history = this.#partitions.get(partition)!;
      const { revision, subIndex } = history.changes.splice(0, own.length).at(-1)!;
      history.floor = { revision, subIndex };
    }
  }
}
