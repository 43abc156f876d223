// Log cleaning, as in a log-structured file system: writes a group's live entries again at the end
// of the WAL, so that their old segments can be deleted (invariant: wal-is-bounded). It needs
// nothing from the group's replica, which may have no leader, no usable state or no room for a
// snapshot.
//
// 1. Wait until the group's entries are durable, and read them back, verifying their checksums.
// 2. Meanwhile, collect the entries that the group appends. Any other change cancels the copy.
// 3. Append all of them as one record (invariant: relog-is-atomic).
//
// The copy consists of ordinary Append frames, so every release can recover it.

import type { LogIndex, PartitionId } from "../base/ids.ts";
import { WAL_READ_WINDOW_BYTES, WAL_RELOG_BYTES_MAX } from "../base/limits.ts";
import type { Clock, DiskFile, Log } from "../platform/ports.ts";
import { readEntriesIn } from "./entry_reader.ts";
import { ENTRY_HEADER_BYTES } from "./format.ts";
import type { Run } from "./group_state.ts";
import type { LogState } from "./log_state.ts";
import { readSeed } from "./segment_index.ts";
import type { Entry, GroupAppend } from "./types.ts";

/** Time for which a group is not copied after its entries were unreadable or did not fit. */
const RETRY_MS = 10_000;

interface ReloggerDeps {
  readonly clock: Clock;
  readonly log: Log;
  readonly state: LogState;
  /** Returns the group's last index, including the records that are not written yet. */
  readonly lastIndex: (group: PartitionId) => LogIndex | undefined;
  readonly afterPending: (callback: () => void) => void;
  readonly open: (segment: number) => DiskFile | undefined;
  /** Returns whether the disk has room for a record of `sizeBytes`. */
  readonly fits: (sizeBytes: number) => boolean;
  /** Appends one record with a frame for each list of entries. Resolves when it is durable. */
  readonly write: (group: PartitionId, frames: readonly Entry[][]) => Promise<void>;
}

/** A copy whose entries are being read. */
interface Copy {
  readonly group: PartitionId;
  /** The group's last index when the copy started. */
  readonly lastIndex: LogIndex;
  /** Entries after `lastIndex`. */
  readonly appended: Entry[];
}

export class Relogger {
  readonly #deps: ReloggerDeps;
  /** Groups to copy, in order. The first group is being copied. */
  readonly #queue = new Set<PartitionId>();
  /** The copy that is being read, unless it was cancelled. */
  #copy: Copy | undefined;
  readonly #retryAtMs = new Map<PartitionId, number>();

  constructor(deps: ReloggerDeps) {
    this.#deps = deps;
  }

  /** See {@linkcode Wal.relog}. Resolves when the queue is empty, if this call has started it. */
  async request(group: PartitionId): Promise<void> {
    if (this.#deps.clock.monotonicMs() < (this.#retryAtMs.get(group) ?? -Infinity)) return;
    const isRunning = this.#queue.size > 0;
    this.#queue.add(group);
    if (isRunning) return;
    for (const next of this.#queue) {
      await this.#relog(next);
      this.#queue.delete(next);
    }
  }

  /** Reports an append, before it enters the batch. */
  onAppend({ group, entries, snapshot }: GroupAppend): void {
    const copy = this.#copy;
    if (copy?.group !== group) return;
    const nextIndex = copy.lastIndex + copy.appended.length + 1;
    if (snapshot || entries.length > 0 && entries[0].index !== nextIndex) return this.cancel(group);
    for (const entry of entries) copy.appended.push({ ...entry, data: entry.data.slice() });
  }

  /** Cancels the group's copy, which would bring back entries that are no longer live. */
  cancel(group: PartitionId): void {
    if (this.#copy?.group === group) this.#copy = undefined;
  }

  close(): void {
    this.#queue.clear();
    this.#copy = undefined;
  }

  async #relog(group: PartitionId): Promise<void> {
    const { afterPending, fits, log, state, write } = this.#deps;
    const lastIndex = this.#deps.lastIndex(group);
    if (lastIndex === undefined) return;
    const copy: Copy = this.#copy = { group, lastIndex, appended: [] };
    await new Promise<void>(afterPending);
    const record = state.groups.get(group);
    if (this.#copy !== copy || record?.damage !== null) return this.cancel(group);
    const estimateBytes = record.bytesSinceSnapshot;
    if (estimateBytes > WAL_RELOG_BYTES_MAX || !fits(estimateBytes)) return this.#postpone(group);
    const { firstIndex } = record;
    const runs = record.runs.filter(({ first }) => first <= lastIndex)
      .map((run) => ({ ...run, last: Math.min(run.last, lastIndex) }));
    const parts: Entry[][] = [];
    try {
      for (const run of runs) if (this.#copy === copy) parts.push(await this.#read(group, run));
    } catch (error) {
      if (this.#copy !== copy) return;
      log.log("error", "cannot read log entries to write them again; their segments are kept", {
        event: "wal.relog_failed",
        partition: group,
        error: String(error),
      });
      return this.#postpone(group);
    }
    if (this.#copy !== copy) return;
    this.#copy = undefined;
    const entries = [...parts, copy.appended].flat();
    if (entries[0]?.index !== firstIndex) return;
    const sizeBytes = entries.reduce((sum, entry) => sum + measureEntry(entry), 0);
    if (!fits(sizeBytes)) return this.#postpone(group);
    await write(group, splitIntoFrames(entries));
  }

  async #read(group: PartitionId, run: Run): Promise<Entry[]> {
    const file = this.#deps.open(run.segment);
    if (file === undefined) throw new Error(`Cannot read segment ${run.segment}: it is missing`);
    try {
      const seed = await readSeed(file, run.segment);
      return await readEntriesIn(file, seed, group, run, run.first, run.last + 1);
    } finally {
      file.close();
    }
  }

  #postpone(group: PartitionId): void {
    this.cancel(group);
    this.#retryAtMs.set(group, this.#deps.clock.monotonicMs() + RETRY_MS);
  }
}

function measureEntry({ data }: Entry): number {
  return ENTRY_HEADER_BYTES + data.length;
}

/** Splits entries into lists of about one read window, because a frame is read as a whole. */
function splitIntoFrames(entries: readonly Entry[]): Entry[][] {
  const frames: Entry[][] = [];
  let frameBytes = Infinity;
  for (const entry of entries) {
    if (frameBytes >= WAL_READ_WINDOW_BYTES) {
      frames.push([]);
      frameBytes = 0;
    }
    frames[frames.length - 1].push(entry);
    frameBytes += measureEntry(entry);
  }
  return frames;
}
