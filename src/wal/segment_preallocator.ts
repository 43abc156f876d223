// Preallocates the next WAL segment in the background: writes the header, zero-fills the file, and
// syncs the file and directory. Syncing preallocated space takes about half as long as a sync that
// must also allocate blocks.

import { crc32 } from "node:zlib";
import { bytesFromHex } from "../base/bytes.ts";
import type { NodeId } from "../base/ids.ts";
import { WAL_PREALLOCATION_SLICE_BYTES } from "../base/limits.ts";
import {
  type Clock,
  type Disk,
  type DiskFile,
  isOutOfSpace,
  type Random,
  type TimerHandle,
} from "../platform/ports.ts";
import { encodeSegmentHeader, SEGMENT_HEADER_BYTES, segmentName } from "./format.ts";
import type { OpenSegment } from "./log_writer.ts";

/** Shared zero buffer, which must never be modified. */
const ZEROS = new Uint8Array(WAL_PREALLOCATION_SLICE_BYTES);
const SLICE_PAUSE_MS = 50;
/** Shorter pause, used while the log is filling faster than the next segment is prepared. */
const SLICE_PAUSE_BEHIND_MS = 5;

export interface SegmentIdentity {
  readonly disk: Disk;
  readonly folder: string;
  readonly nodeId: NodeId;
  readonly random: Random;
}

/** Builds the header page of a new segment and the checksum seed for its frames. */
function newHeader(
  { nodeId, random }: SegmentIdentity,
  sequence: number,
  level: number,
): { page: Uint8Array<ArrayBuffer>; seed: number } {
  const header = encodeSegmentHeader(level, bytesFromHex(nodeId)!, sequence, random.bytes(8));
  const page = new Uint8Array(SEGMENT_HEADER_BYTES);
  page.set(header);
  return { page, seed: crc32(header.subarray(0, 60)) };
}

/**
 * Synchronously creates a segment at `temporaryPath`, without syncing it. Used only at startup. On
 * a nearly full disk, the capacity may be less than `capacityBytes`.
 */
export function createSegmentSync(
  identity: SegmentIdentity,
  sequence: number,
  temporaryPath: string,
  capacityBytes: number,
  level: number,
): OpenSegment {
  const { page, seed } = newHeader(identity, sequence, level);
  const path = `${identity.folder}/${segmentName(sequence)}`;
  const file = identity.disk.open(temporaryPath, { create: true, truncate: true });
  try {
    file.writeSync(page, 0);
    return { level, sequence, path, file, seed, capacityBytes: fillSync(file, capacityBytes) };
  } catch (error) {
    file.close();
    throw error;
  }
}

/**
 * Zero-fills the file after the header until it is done or the disk is full. Returns the size
 * reached.
 */
function fillSync(file: DiskFile, capacityBytes: number): number {
  const zeros = ZEROS.subarray(0, Math.min(capacityBytes, WAL_PREALLOCATION_SLICE_BYTES));
  let filled = SEGMENT_HEADER_BYTES;
  try {
    while (filled < capacityBytes) {
      const slice = zeros.subarray(0, Math.min(zeros.length, capacityBytes - filled));
      file.writeSync(slice, filled);
      filled += slice.length;
    }
  } catch (error) {
    if (!isOutOfSpace(error)) throw error;
  }
  return filled;
}

interface PreparerHost {
  /** Returns the used fraction of the current segment, from 0 to 1. */
  used(): number;
  /** Called when a segment is ready. */
  onReady(): void;
  /**
   * Called when there is not enough space for a segment. The host must call `start` again later.
   */
  onNoSpace(): void;
  onFailure(cause: unknown): void;
}

export class SegmentPreallocator {
  readonly #identity: SegmentIdentity;
  readonly #clock: Clock;
  /** Disk space to leave free, mainly for snapshots, which are needed to reclaim log space. */
  readonly #spareBytes: () => number;
  readonly #host: PreparerHost;
  #ready: OpenSegment | undefined;
  #working = false;
  /** Size of the segment that is being prepared, so far. */
  #filledBytes = 0;
  /** Time at which the current write or sync started. */
  #stepStartedMs: number | undefined;
  #hurried = false;
  #closed = false;
  #pause: { readonly timer: TimerHandle; readonly resume: () => void } | undefined;

  constructor(
    identity: SegmentIdentity,
    clock: Clock,
    spareBytes: () => number,
    host: PreparerHost,
  ) {
    this.#identity = identity;
    this.#clock = clock;
    this.#spareBytes = spareBytes;
    this.#host = host;
  }

  get isReady(): boolean {
    return this.#ready !== undefined;
  }

  /** The prepared segment, which stays ready until `taken` is called. */
  get ready(): OpenSegment | undefined {
    return this.#ready;
  }

  /** The time since which the disk has left a write or sync of the preparation unfinished. */
  get stepStartedMs(): number | undefined {
    return this.#stepStartedMs;
  }

  /** Returns the disk space of the segment that is ready or being prepared. */
  measureAllocatedBytes(): number {
    return this.#ready?.file.sizeSync() ?? (this.#working ? this.#filledBytes : 0);
  }

  /** Returns whether a preparation is in progress, or a segment of at least `level` is ready. */
  isBusy(level: number): boolean {
    return this.#working || this.#ready !== undefined && this.#ready.level >= level;
  }

  taken(): void {
    this.#ready = undefined;
    this.#hurried = false;
  }

  /** Starts preparing segment `sequence`, in place of any that is ready. It must not be busy. */
  start(sequence: number, capacityBytes: number, level: number): void {
    if (this.#closed) return;
    this.#ready?.file.close();
    this.#ready = undefined;
    this.#working = true;
    this.#filledBytes = 0;
    this.#prepare(sequence, capacityBytes, level).then((segment) => {
      this.#working = false;
      if (this.#closed) return segment?.file.close();
      this.#ready = segment;
      if (segment === undefined) this.#host.onNoSpace();
      else this.#host.onReady();
    }, (cause) => {
      this.#working = false;
      if (!this.#closed) this.#host.onFailure(cause);
    });
  }

  /** Skips the remaining zero fill and pauses, because a batch is waiting for the segment. */
  hurry(): void {
    this.#hurried = true;
    this.#pause?.timer.cancel();
    this.#pause?.resume();
  }

  /** Stops preparing. An unfinished file remains until the next startup replaces it. */
  close(): void {
    this.#closed = true;
    this.hurry();
    this.#ready?.file.close();
    this.#ready = undefined;
  }

  /** Creates and syncs a segment. Returns undefined if any step runs out of space. */
  async #prepare(
    sequence: number,
    capacityBytes: number,
    level: number,
  ): Promise<OpenSegment | undefined> {
    const { disk, folder } = this.#identity;
    const roomy = disk.freeBytes() >= capacityBytes + this.#spareBytes();
    if (!roomy && !this.#hurried) return undefined;
    const path = `${folder}/${segmentName(sequence)}`;
    const { page, seed } = newHeader(this.#identity, sequence, level);
    let file: DiskFile | undefined;
    let filled = SEGMENT_HEADER_BYTES;
    try {
      file = disk.open(path, { create: true, truncate: true });
      await this.#track(file.write(page, 0));
      if (roomy) filled = await this.#fill(file, capacityBytes);
      await this.#track(file.sync());
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
      // After a failed sync, a later sync may succeed without writing anything (invariant:
      // failed-sync-is-fatal). This file has no entries yet, so delete it instead of terminating.
      file?.close();
      this.#discard(path);
      return undefined;
    }
    await this.#track(disk.syncDirectory(folder));
    // A hurried segment may grow past its zero-filled part. A segment that hit a full disk may not.
    return {
      level,
      sequence,
      path,
      file,
      seed,
      capacityBytes: this.#hurried ? capacityBytes : filled,
    };
  }

  /**
   * Zero-fills the file after the header, syncing each slice. Stops early if the disk is full or
   * `hurry` is called. Returns the size reached.
   */
  async #fill(file: DiskFile, capacityBytes: number): Promise<number> {
    let filled = SEGMENT_HEADER_BYTES;
    const zeros = ZEROS.subarray(0, Math.min(capacityBytes, WAL_PREALLOCATION_SLICE_BYTES));
    // Reach: WAL_PREALLOCATION_SLICE_BYTES
    while (filled < capacityBytes && !this.#hurried) {
      const slice = zeros.subarray(0, Math.min(zeros.length, capacityBytes - filled));
      try {
        await this.#track(file.write(slice, filled));
      } catch (error) {
        if (isOutOfSpace(error)) break;
        throw error;
      }
      filled += slice.length;
      this.#filledBytes = filled;
      await this.#track(file.sync());
      if (filled < capacityBytes) await this.#rest(filled / capacityBytes);
    }
    return filled;
  }

  /** Waits for one write or sync. The sum of several would make a slow disk look stalled. */
  async #track(step: Promise<unknown>): Promise<void> {
    this.#stepStartedMs = this.#clock.monotonicMs();
    try {
      await step;
    } finally {
      this.#stepStartedMs = undefined;
    }
  }

  /**
   * Deletes an unfinished segment. If a full disk prevents that, the next preparation or startup
   * replaces it.
   */
  #discard(path: string): void {
    try {
      this.#identity.disk.remove(path);
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
    }
  }

  #rest(filled: number): Promise<void> {
    if (this.#hurried) return Promise.resolve();
    const pauseMs = filled < this.#host.used() ? SLICE_PAUSE_BEHIND_MS : SLICE_PAUSE_MS;
    return new Promise((resolve) => {
      const resume = () => {
        this.#pause = undefined;
        resolve();
      };
      this.#pause = { timer: this.#clock.setTimer(pauseMs, resume), resume };
    });
  }
}
