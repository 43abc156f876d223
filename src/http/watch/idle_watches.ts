// Waits for changes in place of a node's idle watches. A prefix watch otherwise has a pending read
// in every partition, so 10,000 watches of 64 partitions would keep a gigabyte of small objects.
//
// One reader per partition follows all keys, and wakes the watches that a change matches. It
// delivers nothing: a woken watch reads that partition directly, with its own permissions, until it
// is idle again. At a local replica, the reader sees each change while it is applied, and so needs
// no history. A reader that loses its history or cannot keep up with another node wakes all
// watches. A reader without a replica wakes none, because their reads would fail too, and all at
// once.
//
// Invariant: no change up to a reader's position matches an idle watch after its own position.

import { registerGauges } from "../../base/gauges.ts";
import type { PartitionId, Revision } from "../../base/ids.ts";
import { isFullBatch } from "../../node/routing/watch_source.ts";
import type { Failure, NodeService, PendingEvents } from "../../node/service.ts";
import { FilterIndex } from "../../node/serving/filter_index.ts";
import { findPositionBefore } from "../../node/serving/watch_hub.ts";
import type { Clock } from "../../platform/ports.ts";
import { isAfter, type WatchPosition } from "../../store/mod.ts";
import type { WatchEvent, WatchFilter } from "../../store/types.ts";

/**
 * Time without a readable replica of a partition after which a watch ends, so that the client can
 * try another node.
 */
export const SOURCELESS_MS_MAX = 10_000;
/** Time after which a read that has not failed has a source. Without changes, it never responds. */
export const SOURCE_FOUND_MS = SOURCELESS_MS_MAX / 2;
/** Time within which a second full batch shows that a reader is behind, and was not waiting. */
const LAGGING_MS_MAX = 250;
/** Time for which watches read a partition directly after its reader has failed. */
const PAUSE_MS = 10_000;

const ALL_KEYS: WatchFilter = { kind: "prefix", prefix: "" };

/** A watch that does not read some of its partitions. */
export interface Sleeper {
  readonly filter: WatchFilter;
  /**
   * Resumes reading a partition, unless the watch reads it already. No change up to `position`
   * matches the watch. An entry may be halfway applied during the call.
   */
  wake(partition: PartitionId, position: WatchPosition): void;
  /** Ends the watch if it sleeps in a partition that has had no replica for too long. */
  failIfAsleep(partition: PartitionId, failure: Failure): void;
  /** Reports that the watch's cursor is due for a refresh (invariant: fresh-cursors). */
  noteRefreshDue(): void;
}

interface Reader {
  position: WatchPosition;
  pending?: PendingEvents;
  /** The `refreshRevision` of the last response, and the last one that the watches know. */
  refreshRevision?: Revision;
  reportedRevision: Revision;
}

function findReached({ pending, position }: Reader): WatchPosition {
  return pending?.seen() ?? position;
}

export class IdleWatches {
  readonly #service: Pick<NodeService, "events">;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #sleepers = new FilterIndex<Sleeper>();
  readonly #readers = new Map<PartitionId, Reader>();
  readonly #pausedUntilMs = new Map<PartitionId, number>();

  /** `service` must be able to read all keys. */
  constructor(service: Pick<NodeService, "events">, clock: Pick<Clock, "monotonicMs">) {
    this.#service = service;
    this.#clock = clock;
    registerGauges(clock, { "idle watches": () => this.#sleepers.size });
  }

  /** Waits for a partition's changes after `position` in the watch's place, if that is possible. */
  tryAdopt(sleeper: Sleeper, partition: PartitionId, position: WatchPosition): boolean {
    const reader = this.#readers.get(partition);
    const mayAdopt = reader === undefined
      ? this.#clock.monotonicMs() >= (this.#pausedUntilMs.get(partition) ?? -Infinity)
      : !isAfter(findReached(reader), position);
    if (!mayAdopt) return false;
    this.#sleepers.add(sleeper);
    if (reader === undefined) void this.#run(partition, { position, reportedRevision: 0 });
    return true;
  }

  /** Returns the position up to which a partition has no change for its idle watches. */
  findPosition(partition: PartitionId): WatchPosition | undefined {
    const reader = this.#readers.get(partition);
    return reader && findReached(reader);
  }

  /** Notifies the watches if their cursors are due for a refresh. Call it before their ticks. */
  tick(): void {
    let isDue = false;
    for (const reader of this.#readers.values()) {
      const revision = reader.pending?.refreshRevision() || reader.refreshRevision || 0;
      if (revision <= reader.reportedRevision) continue;
      reader.reportedRevision = Math.min(revision, findReached(reader).revision);
      isDue = true;
    }
    if (isDue) { for (const sleeper of this.#sleepers.listAll()) sleeper.noteRefreshDue(); }
  }

  /** Forgets a watch that has ended. */
  remove(sleeper: Sleeper): void {
    this.#sleepers.delete(sleeper);
    if (this.#sleepers.size === 0) this.stop();
  }

  /** Wakes all watches, and ends the readers. */
  stop(): void {
    for (const [partition, reader] of this.#readers) this.#stopReader(partition, reader);
    this.#sleepers.takeAll();
  }

  #stopReader(partition: PartitionId, reader: Reader): void {
    const position = findReached(reader);
    this.#readers.delete(partition);
    reader.pending?.cancel();
    for (const sleeper of this.#sleepers.listAll()) sleeper.wake(partition, position);
  }

  async #run(partition: PartitionId, reader: Reader): Promise<void> {
    this.#readers.set(partition, reader);
    // The watches get an unexpected error too, and report it.
    await this.#follow(partition, reader).catch(() => {});
    if (this.#readers.get(partition) !== reader) return;
    this.#pausedUntilMs.set(partition, this.#clock.monotonicMs() + PAUSE_MS);
    this.#stopReader(partition, reader);
  }

  /** Reads until the reader is stopped or fails. */
  async #follow(partition: PartitionId, reader: Reader): Promise<void> {
    const observe = (event: WatchEvent) => {
      const position = findPositionBefore(event);
      for (const sleeper of this.#sleepers.find(event.key)) sleeper.wake(partition, position);
      // A wait at a local replica can outlast the history of the position at which it started.
      if (isAfter(position, reader.position)) reader.position = position;
    };
    let [failingSinceMs, failedMs, fullMs] = [0, -Infinity, -Infinity];
    for (;;) {
      reader.pending = this.#service.events(partition, reader.position, ALL_KEYS, true, observe);
      const response = await reader.pending.result;
      reader.pending = undefined;
      if (this.#readers.get(partition) !== reader) return;
      const nowMs = this.#clock.monotonicMs();
      if (!response.ok) {
        if (response.code === "history-gone") return;
        if (nowMs - failedMs > SOURCE_FOUND_MS) failingSinceMs = nowMs;
        failedMs = nowMs;
        if (nowMs - failingSinceMs <= SOURCELESS_MS_MAX) continue;
        for (const sleeper of this.#sleepers.listAll()) sleeper.failIfAsleep(partition, response);
        return;
      }
      response.events.forEach(observe);
      reader.position = response.position;
      reader.refreshRevision = response.refreshRevision;
      failedMs = -Infinity;
      if (isFullBatch(response) && nowMs - fullMs < LAGGING_MS_MAX) return;
      fullMs = isFullBatch(response) ? nowMs : -Infinity;
    }
  }
}
