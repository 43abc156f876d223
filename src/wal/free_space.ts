// Corrects the free space of a file system that reports changes late, as btrfs does.
//
// - Deleted space is pending until the next commit, although a write that needs it gets it. The free
//   space is read just before and after each deletion, so that other programs' writes are not
//   mistaken for that delay.
// - Written space is uncharged while the node's files grow and the free space stays the same.

import { type Clock, type Disk, DiskError } from "../platform/ports.ts";

/** Longest delay that is corrected. By default, btrfs commits every 30 s. */
const DELAY_MS_MAX = 60_000;
/** The same once half of a file's space has appeared. Concurrent writes may have masked the rest. */
const REST_MS_MAX = 1000;

interface Deletion {
  readonly sizeBytes: number;
  pendingBytes: number;
  untilMs: number;
}

export class FreeSpace {
  /** A view of the disk whose deletions are tracked. */
  readonly disk: Disk;
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** The deletions with pending space, oldest first. */
  #deletions: Deletion[] = [];
  readonly #uncharged = { sizeBytes: 0, untilMs: 0 };
  /** The last reading by any user of `disk`. */
  #lastFreeBytes = 0;
  /** The last measurement. The capacity is the corrected free space plus the files. */
  #last: { fileBytes: number; reportedBytes: number; capacityBytes: number } | undefined;

  constructor(disk: Disk, clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
    this.disk = {
      remove: (path) => this.trackDeletion(measureFile(disk, path), () => disk.remove(path)),
      rename: (from, to) => this.trackDeletion(measureFile(disk, to), () => disk.rename(from, to)),
      freeBytes: () => this.#observe(disk.freeBytes()),
      open: (path, options) => disk.open(path, options),
      mkdir: (path) => disk.mkdir(path),
      list: (path) => disk.list(path),
      exists: (path) => disk.exists(path),
      syncDirectory: (path) => disk.syncDirectory(path),
      syncDirectorySync: (path) => disk.syncDirectorySync(path),
      lock: () => disk.lock(),
      descriptors: disk.descriptors,
    };
  }

  /** Whether the free space must be measured often, before writes mask its rise. */
  get isPending(): boolean {
    return this.#deletions.length > 0;
  }

  /** Calls `free`, which deletes `sizeBytes`. */
  trackDeletion(sizeBytes: number, free: () => void): void {
    if (sizeBytes === 0) return free();
    this.disk.freeBytes();
    free();
    const untilMs = this.#clock.monotonicMs() + DELAY_MS_MAX;
    this.#deletions.push({ sizeBytes, pendingBytes: sizeBytes, untilMs });
    this.disk.freeBytes();
  }

  /** Returns the space that writes can take. The node's files have `fileBytes` in total. */
  measureBytes(fileBytes: number): number {
    const reportedBytes = this.disk.freeBytes();
    const last = this.#last ?? { fileBytes, reportedBytes, capacityBytes: 0 };
    this.#charge(Math.max(0, fileBytes - last.fileBytes), last.reportedBytes - reportedBytes);
    let freeBytes = reportedBytes - this.#uncharged.sizeBytes;
    const missingBytes = Math.max(0, last.capacityBytes - fileBytes - freeBytes);
    // Writes can mask all or part of a rise. The surplus would later hide other programs' writes.
    this.#settleMasked(this.#pendingBytes - missingBytes);
    if (reportedBytes > last.reportedBytes) {
      this.#settle(Math.max(0, this.#pendingBytes - missingBytes));
    }
    freeBytes = Math.max(0, freeBytes + Math.min(missingBytes, this.#pendingBytes));
    this.#last = { fileBytes, reportedBytes, capacityBytes: freeBytes + fileBytes };
    return freeBytes;
  }

  get #pendingBytes(): number {
    return this.#deletions.reduce((sum, one) => sum + one.pendingBytes, 0);
  }

  /**
   * Settles each of the oldest deletions of which at least half is no longer missing. A commit frees
   * whole deletions, so the rest is what other programs have written in the meantime.
   */
  #settleMasked(surplusBytes: number): void {
    let freedBytes = 0;
    for (const { pendingBytes } of this.#deletions) {
      if (2 * (surplusBytes - freedBytes) < pendingBytes) break;
      freedBytes += pendingBytes;
    }
    this.#settle(freedBytes);
  }

  /** Compares the files' growth with the fall of the free space. A rise means a commit. */
  #charge(grownBytes: number, fallBytes: number): void {
    const [uncharged, nowMs] = [this.#uncharged, this.#clock.monotonicMs()];
    if (fallBytes < 0 || nowMs > uncharged.untilMs) uncharged.sizeBytes = 0;
    if (fallBytes === 0 && grownBytes > 0) {
      if (uncharged.sizeBytes === 0) uncharged.untilMs = nowMs + DELAY_MS_MAX;
      uncharged.sizeBytes += grownBytes;
    } else if (fallBytes > grownBytes) {
      uncharged.sizeBytes = Math.max(0, uncharged.sizeBytes + grownBytes - fallBytes);
    }
  }

  #observe(freeBytes: number): number {
    this.#settle(Math.max(0, freeBytes - this.#lastFreeBytes));
    return this.#lastFreeBytes = freeBytes;
  }

  #settle(riseBytes: number): void {
    const nowMs = this.#clock.monotonicMs();
    for (const deletion of this.#deletions) {
      const freedBytes = Math.min(riseBytes, deletion.pendingBytes);
      riseBytes -= freedBytes;
      deletion.pendingBytes -= freedBytes;
      if (2 * deletion.pendingBytes > deletion.sizeBytes) continue;
      deletion.untilMs = Math.min(deletion.untilMs, nowMs + REST_MS_MAX);
    }
    this.#deletions = this.#deletions.filter((one) => one.pendingBytes > 0 && nowMs <= one.untilMs);
  }
}

/** Returns the size of a file, or 0 if it cannot be opened. */
function measureFile(disk: Disk, path: string): number {
  try {
    const file = disk.open(path, { readOnly: true });
    try {
      return file.sizeSync();
    } finally {
      file.close();
    }
  } catch (error) {
    if (error instanceof DiskError) return 0;
    throw error;
  }
}
