// Options, statistics and errors of the value files.

import { DurationHistogram } from "../base/histogram.ts";
import type { Clock, Disk, Log, Process } from "../platform/ports.ts";
import type { ColdValue, ColdValues } from "../store/cold/value_log.ts";

export interface ValueStoreOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  readonly process: Process;
}

/**
 * An encoded value from a peer. `unavailable` means that a peer that may have the value gave no
 * definite response, and undefined that no peer has it.
 */
export type RepairResult = Uint8Array | "unavailable" | undefined;

/** The replica that a set of value files belongs to. */
export interface ValueOwner {
  /** Returns the live cold index, or undefined while the replica has none. */
  cold(): ColdValues | undefined;
  /** Implements `ValueLog.isOverBudget`. The default is false. */
  isOverBudget?(): boolean;
  /** Implements `ValueLog.isDiskShort`. The default is false. */
  isDiskShort?(): boolean;
  /** Returns whether no peer can have newer values. The default is false. */
  isLeader?(): boolean;
  /** Gets the value with this key and revision from a peer, in bounded time. */
  repair?(value: ColdValue): Promise<RepairResult>;
}

/** Class of a read. Apply is served first and background work last. */
export type ReadPriority = "apply" | "request" | "background";

export interface ReadOptions {
  /** Monotonic time at which the read stops waiting. By default it waits indefinitely. */
  readonly deadlineMs?: number;
}

/**
 * Cause of a failed read.
 *
 * - `damaged`: the value failed its check twice, and no peer supplied it.
 * - `closed`: the store is closed, or the value's file was deleted because nothing retained it.
 * - `too-large`: the read needs more than `VALUE_SCOPE_BYTES_MAX` of cold values.
 * - `timeout`: the deadline passed.
 * - `aborted`: the scope was released.
 */
export type ValueReadErrorCode = "damaged" | "closed" | "too-large" | "timeout" | "aborted";

/** Error of a read of cold values. The read had no effect. */
export class ValueReadError extends Error {
  override name = "ValueReadError";
  readonly code: ValueReadErrorCode;
  /** The value that could not be read, if the cause is specific to one. */
  readonly value: ColdValue | undefined;
  /** Whether a peer that may have the damaged value was unavailable, so a retry may succeed. */
  isTransient = false;
  /** Whether the damaged value is the key's latest, and no peer has it. */
  isLost = false;

  constructor(code: ValueReadErrorCode, reason: string, value?: ColdValue) {
    super(`Cannot read a value from disk: ${reason}`);
    this.code = code;
    this.value = value;
  }
}

/** Totals since the node started. */
export class ValueCounters {
  /** Values fetched for requests, entries and images. */
  coldReads = 0;
  /** Read calls, including those of compaction and scrubbing. One call may cover many values. */
  diskReads = 0;
  readBytes = 0;
  /** Duration of the read calls for requests and entries, including the wait for a slot. */
  readonly readDuration: DurationHistogram = new DurationHistogram();
  /** Values read on the event loop because nothing had fetched them. It should stay zero. */
  blockingReads = 0;
  writtenBytes = 0;
  /** Writes that failed and were retried, usually on a full disk. */
  failedWrites = 0;
  /** Files that compaction has emptied. */
  compactions = 0;
  /** Live bytes that compaction has copied. */
  compactedBytes = 0;
  scrubbedBytes = 0;
  /** Reads of a value that failed twice. */
  damagedReads = 0;
  /** Damaged values that a peer supplied. */
  repairs = 0;
}

/** Disk usage of one replica, or of all. */
export interface ValueUsage {
  files: number;
  /** Size of the files, including bytes that are still buffered. */
  fileBytes: number;
  /** Size of the entries that the live index names. */
  liveBytes: number;
  /** Size of the files that only clones and reads in flight name. */
  pinnedBytes: number;
  /** Size of the files that only the durable checkpoint names. A new checkpoint frees them. */
  checkpointBytes: number;
  /** Files with known damage that the live index still names. */
  damagedFiles: number;
}

export interface ValueStats extends ValueCounters, ValueUsage {
  /** Memory of the write buffers that are in use. */
  bufferedBytes: number;
  /** Memory reserved for fetched values. */
  fetchedBytes: number;
  openFiles: number;
  /** Whether the last write failed, so that buffered values are waiting for a retry. */
  isWriteStalled: boolean;
}
