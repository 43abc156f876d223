// The snapshots' account in the ledger of disk space (`wal/space_ledger.ts`). A group's last snapshot
// stays until the log names the next, so a snapshot borrows space for a while. That space must not
// count as used, or else a large partition would make the disk seem full during each snapshot.

import type { PartitionId } from "../base/ids.ts";

/** A snapshot that is being written, or whose predecessor has yet to be deleted. */
export interface SnapshotWrite {
  /** Size that the file will have. It is an estimate until the file is complete. */
  expectedBytes: number;
  writtenBytes: number;
  /** Size of the snapshot that it will replace. */
  readonly replacedBytes: number;
  /** Free space beyond the write's need, at the first measurement. */
  firstMarginBytes?: number;
  /** Whether other writers have taken the space that the write still needs. */
  isCrowdedOut?: boolean;
}

function measureGrowth({ writtenBytes, replacedBytes }: SnapshotWrite): number {
  return Math.max(0, writtenBytes - replacedBytes);
}

export class SnapshotSpace {
  /** Number of writes that have started. */
  beginCount = 0;
  /** Number of writes that have ended with a complete file. */
  finishCount = 0;
  readonly #measureFileBytes: () => number;
  readonly #writes = new Map<PartitionId, SnapshotWrite>();
  /** Sum by which the writes that have ended exceeded the snapshots that they replaced. */
  #grownBytes = 0;

  constructor(measureFileBytes: () => number) {
    this.#measureFileBytes = measureFileBytes;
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

  /** Space that the writes will give back by deleting their predecessors. */
  get borrowedBytes(): number {
    let sum = 0;
    for (const { writtenBytes, replacedBytes } of this.#writes.values()) {
      sum += Math.min(writtenBytes, replacedBytes);
    }
    return sum;
  }

  /**
   * Marks the writes whose rest no longer fits. On a shared disk, the nodes' snapshots would otherwise
   * fill it and fail together, again and again. This way, the most advanced snapshot finishes. The
   * expected size may be too high, so a write must also have lost `toleranceBytes` since its start.
   */
  noteFree(freeBytes: number, toleranceBytes: number): void {
    for (const write of this.#writes.values()) {
      const marginBytes = freeBytes - (write.expectedBytes - write.writtenBytes);
      write.firstMarginBytes ??= marginBytes;
      write.isCrowdedOut = marginBytes < Math.min(0, write.firstMarginBytes - toleranceBytes);
    }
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
    this.#grownBytes += measureGrowth(write);
    if (write.writtenBytes === write.expectedBytes) this.finishCount++;
    this.#writes.delete(group);
  }
}
