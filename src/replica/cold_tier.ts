// Interface through which a replica uses a state machine whose values may be on disk. The state
// machine stays synchronous, so everything that waits for the disk goes through this interface.

import type { LogIndex } from "../base/ids.ts";
import type { Entry } from "../raft/mod.ts";
import type { StateSnapshot } from "./state_machine.ts";

/** Immutable view of the state that refers to value files instead of containing their values. */
export interface Checkpoint extends StateSnapshot {
  /** Numbers of the value files that it refers to. */
  readonly files: ReadonlySet<number>;
}

/** Immutable, self-contained view of the state, whose values are read as it is consumed. */
export interface StreamedImage {
  /** Estimated size of the chunks. */
  readonly sizeBytes: number;
  /** Yields the encoded state. Every call starts at the beginning and yields the same bytes. */
  chunks(): AsyncIterable<Uint8Array>;
  /** Releases the view. Its chunks must not be read afterwards. */
  release(): void;
}

export interface ColdTier {
  /** Whether any record is cold. */
  readonly hasColdRecords: boolean;
  /** Value files of the last received snapshot that was stored as a checkpoint. */
  readonly convertedFiles: ReadonlySet<number>;
  /**
   * Returns undefined if every value that `entry` reads is in memory now. Otherwise fetches them,
   * with those of some later entries of `queued`, and the caller must ask again afterwards. Rejects
   * if a value of `entry` cannot be read.
   */
  prefetch(entry: Entry, queued: () => Iterable<Entry>): Promise<void> | undefined;
  /** Returns whether `prefetch` failed only because a peer with the value may be unavailable. */
  isTransient(cause: unknown): boolean;
  /** Runs `apply` with the prefetched values. */
  withValues<T>(apply: () => T): T;
  /** Frees the prefetched values, and rejects the fetch in flight. */
  cancelPrefetch(): void;
  /** Reports that a batch of entries, up to `index`, was applied. */
  applied(index: LogIndex): void;
  /** Returns a bounded wait if eviction has fallen behind, and otherwise undefined. */
  waitForEviction(): Promise<void> | undefined;
  /** Reports the memory of a partly loaded snapshot. Returns a wait if write buffers are full. */
  loading(sizeBytes: number): Promise<void> | undefined;
  /** Reports that a snapshot load finished or was abandoned. */
  loadEnded(): void;
  checkpoint(): Checkpoint;
  /** Clones the state. `snapshotBytes` estimates the size of a snapshot without the cold values. */
  image(snapshotBytes?: number): StreamedImage;
  /** Makes every value that was appended so far durable. */
  sync(): Promise<void>;
  /**
   * Reports the value files of the snapshot that the log now names, and an own snapshot's index.
   */
  snapshotDurable(files: ReadonlySet<number>, index?: LogIndex): void;
  /** Frees the state and files that a received snapshot is about to replace. */
  dropState(): void;
}

/** Value files of a self-contained snapshot. */
export const NO_FILES: ReadonlySet<number> = new Set();
