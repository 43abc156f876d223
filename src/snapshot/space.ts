// Accounts for the disk space of the snapshots that a node is writing. A group's last snapshot
// stays until the log names the next, so a snapshot borrows space for a while. That space must not
// count as used, or else a large partition would make the disk seem full during each snapshot.

import type { PartitionId } from "../base/ids.ts";
import { DISK_RECOVERY_BYTES_MIN } from "../base/limits.ts";
import type { Clock, Disk } from "../platform/ports.ts";

/** Time that a file system may take to free the blocks of a deleted snapshot. */
const FREEING_MS = 2000;
/** Fraction of a small free space that a snapshot must leave. The WAL needs it meanwhile. */
const LEFT_FREE_SHARE = 1 / 8;

/** A snapshot that is being written, or whose predecessor has yet to be deleted. */
export interface SnapshotWrite {
  /** Size that the file will have. It is an estimate until the file is complete. */
  expectedBytes: number;
  writtenBytes: number;
  /** Size of the snapshot that it will replace. */
  readonly replacedBytes: number;
}

/** Returns whether a snapshot of `sizeBytes` may be written into `freeBytes`. */
export function fitsDisk(sizeBytes: number, freeBytes: number): boolean {
  return sizeBytes <= freeBytes - Math.min(LEFT_FREE_SHARE * freeBytes, DISK_RECOVERY_BYTES_MIN);
}

export class SnapshotSpace {
  /** Number of writes that have begun. */
  beginCount = 0;
  readonly #disk: Pick<Disk, "freeBytes">;
  readonly #clock: Clock;
  readonly #writes = new Map<PartitionId, SnapshotWrite>();
  /** The spare space before the last deletion, which stays valid while the blocks are freed. */
  #beforeDeletion = { spareBytes: 0, untilMs: -Infinity };

  constructor(disk: Pick<Disk, "freeBytes">, clock: Clock) {
    this.#disk = disk;
    this.#clock = clock;
  }

  /** Space that the snapshots in progress still need. */
  get neededBytes(): number {
    let sum = 0;
    for (const { expectedBytes, writtenBytes } of this.#writes.values()) {
      sum += Math.max(0, expectedBytes - writtenBytes);
    }
    return sum;
  }

  /** Returns the free space, with the space that snapshots have only borrowed. */
  measureSpareBytes(): number {
    let sum = this.#disk.freeBytes();
    for (const { writtenBytes, replacedBytes } of this.#writes.values()) {
      sum += Math.min(writtenBytes, replacedBytes);
    }
    const { spareBytes, untilMs } = this.#beforeDeletion;
    return this.#clock.monotonicMs() < untilMs ? Math.max(sum, spareBytes) : sum;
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
    if (!this.#writes.has(group)) return;
    // An earlier measurement must not be passed on, or a series of snapshots would keep it valid.
    const { untilMs } = this.#beforeDeletion;
    const nowMs = this.#clock.monotonicMs();
    const spareBytes = this.measureSpareBytes();
    const isPassedOn = nowMs < untilMs && spareBytes === this.#beforeDeletion.spareBytes;
    if (!isPassedOn) this.#beforeDeletion = { spareBytes, untilMs: nowMs + FREEING_MS };
    this.#writes.delete(group);
  }
}
