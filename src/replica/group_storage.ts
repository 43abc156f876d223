// Adapters that give one Raft group access to the node's shared WAL and snapshot store, converting
// between the types of `replica/` and those of `wal/` and `snapshot/`.

import type { LogIndex, PartitionId } from "../base/ids.ts";
import { readEntryLevel } from "../base/levels.ts";
import {
  type AppliedConfiguration,
  decodeConfiguration,
  encodeConfiguration,
} from "./configuration.ts";
import type {
  GroupLog,
  GroupSnapshots,
  LogAppend,
  SnapshotContent,
  SnapshotFile,
  SnapshotPoint,
} from "./storage_interfaces.ts";
import {
  type SnapshotFile as StoredSnapshotFile,
  type SnapshotStore,
  SnapshotStream,
} from "../snapshot/mod.ts";
import type { Entry, EntryRequest, SnapshotMarker, Wal } from "../wal/mod.ts";

/** Initial snapshot point of a replica that receives its entire state from the leader. */
export const NO_SNAPSHOT: SnapshotPoint = {
  index: 0,
  term: 0,
  configuration: {
    confState: { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
    confIndex: 0,
    confEpoch: 0,
  },
};

function toSnapshotMarker(point: SnapshotPoint): SnapshotMarker {
  return {
    index: point.index,
    term: point.term,
    confState: encodeConfiguration(point.configuration),
  };
}

/** Converts a WAL snapshot marker to a `SnapshotPoint`. */
export function toSnapshotPoint(marker: SnapshotMarker | null): SnapshotPoint {
  if (marker === null) return NO_SNAPSHOT;
  const configuration = decodeConfiguration(marker.confState);
  return { index: marker.index, term: marker.term, configuration };
}

/** One group's part of the shared log. */
export class SharedGroupLog implements GroupLog {
  readonly #wal: Wal;
  readonly #snapshots: SnapshotStore;
  readonly #group: PartitionId;

  constructor(wal: Wal, snapshots: SnapshotStore, group: PartitionId) {
    this.#wal = wal;
    this.#snapshots = snapshots;
    this.#group = group;
  }

  append({ hardState, entries, snapshot }: LogAppend, onDurable: () => void): void {
    let level = 0;
    for (const { data } of entries) level = Math.max(level, readEntryLevel(data));
    this.#wal.requireLevel(level);
    this.#wal.append(
      {
        group: this.#group,
        hardState,
        entries,
        snapshot: snapshot === null ? null : toSnapshotMarker(snapshot),
      },
      snapshot === null ? onDurable : () => {
        this.#snapshots.removeOlder(this.#group, snapshot.index);
        onDurable();
      },
    );
  }

  afterPending(callback: () => void): void {
    this.#wal.afterPending(callback);
  }

  afterSync(callback: () => void): void {
    this.#wal.afterSync(callback);
  }

  get isSyncing(): boolean {
    return this.#wal.isSyncing;
  }

  recordConfiguration(index: LogIndex, configuration: AppliedConfiguration): void {
    this.#wal.recordConfiguration(this.#group, index, encodeConfiguration(configuration));
  }

  snapshotTaken(point: SnapshotPoint, onDurable: () => void): void {
    this.#wal.snapshotTaken(this.#group, toSnapshotMarker(point), () => {
      this.#snapshots.removeOlder(this.#group, point.index);
      onDurable();
    });
  }

  get bytesSinceSnapshot(): number {
    return this.#wal.bytesSinceSnapshot(this.#group);
  }

  readEntries(request: EntryRequest): Promise<readonly Entry[]> {
    return this.#wal.readEntries(this.#group, request);
  }

  hold(index: LogIndex | undefined): void {
    this.#wal.hold(this.#group, index);
  }

  get holdCount(): number {
    return this.#wal.holdCount;
  }

  get isHoldOverBudget(): boolean {
    return this.#wal.isHoldOverBudget(this.#group);
  }
}

/** One group's part of the node's snapshot files. */
export class SharedGroupSnapshots implements GroupSnapshots {
  readonly #store: SnapshotStore;
  readonly #group: PartitionId;

  constructor(store: SnapshotStore, group: PartitionId) {
    this.#store = store;
    this.#group = group;
  }

  get latest(): SnapshotFile | undefined {
    return toSnapshotFile(this.#store.latest(this.#group));
  }

  find(index: LogIndex): SnapshotFile | undefined {
    return toSnapshotFile(this.#store.find(this.#group, index));
  }

  async write(point: SnapshotPoint, content: SnapshotContent): Promise<SnapshotFile> {
    const metadata = { group: this.#group, ...toSnapshotMarker(point) };
    const file = await this.#store.write({ metadata, ...content });
    return toSnapshotFile(file)!;
  }

  stream(
    point: SnapshotPoint,
    sizeBytes: number,
    chunks: () => AsyncIterable<Uint8Array>,
  ): SnapshotStream {
    return new SnapshotStream(
      { group: this.#group, ...toSnapshotMarker(point) },
      sizeBytes,
      chunks,
    );
  }

  read(file: SnapshotFile): AsyncIterable<Uint8Array> {
    return this.#store.read(this.storedFile(file));
  }

  markDamaged(file: SnapshotFile): void {
    this.#store.markDamaged(this.storedFile(file));
  }

  /** Returns the snapshot store's record of `file`. Throws if the file is no longer available. */
  storedFile(file: SnapshotFile): StoredSnapshotFile {
    const stored = this.#store.find(this.#group, file.point.index);
    if (stored === undefined) {
      throw new Error(
        `Cannot read snapshot ${file.point.index} of group ${this.#group}: the file is no longer available`,
      );
    }
    return stored;
  }
}

function toSnapshotFile(file: StoredSnapshotFile | undefined): SnapshotFile | undefined {
  if (file === undefined) return undefined;
  return { point: toSnapshotPoint(file.metadata), kind: file.kind, sizeBytes: file.sizeBytes };
}
