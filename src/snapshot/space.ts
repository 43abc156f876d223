// The snapshots' account in the ledger of disk space (`wal/space_ledger.ts`). A group's last snapshot
// stays until the log names the next, so a snapshot borrows space for a while. That space must not
// count as used, or else a large partition would make the disk seem full during each snapshot.

import type { PartitionId } from "../base/ids.ts";
import type { Clock, Disk } from "../platform/ports.ts";

/** Time that a file system may take to free the blocks of a deleted snapshot. */
const FREEING_MS = 2000;

/** A snapshot that is being written, or whose predecessor has yet to be deleted. */
export interface SnapshotWrite {
  /** Size that the file will have. It is an estimate until the file is complete. */
  expectedBytes: number;
  writtenBytes: number;
  /** Size of the snapshot that it will replace. */
  readonly replacedBytes: number;
}

/** Space that a write had borrowed, and the time by which the file system has freed it. */
interface Freeing {
  readonly sizeBytes: number;
  readonly untilMs: number;
}

interface LogLoad {
  /** Bytes that the WAL has written since the process started. */
  readonly logBytes: number;
}

function measureGrowth({ writtenBytes, replacedBytes }: SnapshotWrite): number {
  return Math.max(0, writtenBytes - replacedBytes);
}

export class SnapshotSpace {
  /** Number of writes that have started. */
  beginCount = 0;
  /** Number of writes that have ended with a complete file. */
  finishCount = 0;
  readonly #disk: Pick<Disk, "freeBytes">;
  readonly #clock: Clock;
  readonly #load: LogLoad;
  readonly #measureFileBytes: () => number;
  readonly #writes = new Map<PartitionId, SnapshotWrite>();
  /** Sum by which the writes that have ended exceeded the snapshots that they replaced. */
  #grownBytes = 0;
  /** The spare space before the last deletion, which stands in while the blocks are freed. */
  #beforeDeletion = { spareBytes: 0, takenBytes: 0, untilMs: -Infinity };
  #freeing: readonly Freeing[] = [];

  constructor(
    disk: Pick<Disk, "freeBytes">,
    clock: Clock,
    load: LogLoad = { logBytes: 0 },
    measureFileBytes: () => number = () => 0,
  ) {
    this.#measureFileBytes = measureFileBytes;
    this.#disk = disk;
    this.#clock = clock;
    this.#load = load;
  }

  /** Size of all snapshot files, including unfinished ones. */
  get fileBytes(): number {
    return this.#measureFileBytes();
  }

  /** Whether a snapshot is being written, or its predecessor has yet to be deleted. */
  get isWriting(): boolean {
    return this.#writes.size > 0;
  }

  /** Space that the snapshots in progress still need. */
  get neededBytes(): number {
    let sum = 0;
    for (const { expectedBytes, writtenBytes } of this.#writes.values()) {
      sum += Math.max(0, expectedBytes - writtenBytes);
    }
    return sum;
  }

  /** Space that snapshots have taken since the process started, beyond what they borrowed. */
  get grownBytes(): number {
    let sum = this.#grownBytes;
    for (const write of this.#writes.values()) sum += measureGrowth(write);
    return sum;
  }

  /** Returns the free space, with the space that snapshots have only borrowed. */
  measureSpareBytes(): number {
    const nowBytes = this.#measureNow();
    const freeingBytes = this.#listFreeing().reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    // Any further difference is space that has been taken since, such as a preallocated segment.
    return Math.max(nowBytes, Math.min(this.#recall(), nowBytes + freeingBytes));
  }

  /** Records the start of a write. The caller keeps the result up to date. */
  begin(group: PartitionId, expectedBytes: number, replacedBytes: number): SnapshotWrite {
    const write = { expectedBytes, writtenBytes: 0, replacedBytes };
    this.#writes.set(group, write);
    this.beginCount++;
    return write;
  }

  /** Ends the group's write. Call this just before deleting the file that is no longer needed. */
  end(group: PartitionId): void {
    const write = this.#writes.get(group);
    if (write === undefined) return;
    const spareBytes = this.#measureNow();
    const untilMs = this.#clock.monotonicMs() + FREEING_MS;
    const sizeBytes = Math.min(write.writtenBytes, write.replacedBytes);
    this.#freeing = [...this.#listFreeing(), { sizeBytes, untilMs }];
    // An earlier measurement must not be passed on, or a series of snapshots would keep it valid.
    if (spareBytes > this.#recall()) {
      this.#beforeDeletion = { spareBytes, takenBytes: this.#takenBytes, untilMs };
    }
    this.#grownBytes += measureGrowth(write);
    if (write.writtenBytes === write.expectedBytes) this.finishCount++;
    this.#writes.delete(group);
  }

  /** Space that the log and the snapshots have taken since the process started. */
  get #takenBytes(): number {
    return this.#load.logBytes + this.grownBytes;
  }

  #listFreeing(): readonly Freeing[] {
    return this.#freeing.filter(({ untilMs }) => this.#clock.monotonicMs() < untilMs);
  }

  #measureNow(): number {
    let sum = this.#disk.freeBytes();
    for (const { writtenBytes, replacedBytes } of this.#writes.values()) {
      sum += Math.min(writtenBytes, replacedBytes);
    }
    return sum;
  }

  /** Returns the spare space before a recent deletion, less what the node has taken since. */
  #recall(): number {
    const { spareBytes, takenBytes, untilMs } = this.#beforeDeletion;
    return this.#clock.monotonicMs() < untilMs ? spareBytes - (this.#takenBytes - takenBytes) : 0;
  }
}
