// The value files of one replica, as its store and its checkpoints use them.
//
// A checkpoint calls `sync` before it writes its file, and `checkpointDurable` once its log record
// is durable. It must keep its clone until then. At startup, `recover` follows its load.

import type { Revision } from "../base/ids.ts";
import type { ColdValue, FileUser, ValueAddress, ValueLog } from "../store/cold/value_log.ts";
import { chooseFile, compactFile } from "./compaction.ts";
import { FileSet } from "./file_set.ts";
import type { ReplicaParts } from "./live_entries.ts";
import { Reader } from "./reader.ts";
import type { Resources, ValueSource } from "./resources.ts";
import { scrubFile } from "./scrub.ts";
import type { RepairResult, ValueOwner, ValueUsage } from "./types.ts";

export function emptyUsage(): ValueUsage {
  return {
    files: 0,
    fileBytes: 0,
    liveBytes: 0,
    pinnedBytes: 0,
    checkpointBytes: 0,
    damagedFiles: 0,
  };
}

export class ReplicaValues implements ValueLog {
  readonly #parts: ReplicaParts;
  #isCompacting = false;
  /** Numbers of the files that the current scrub pass has yet to verify. */
  #unscrubbed: number[] = [];

  /** Use `ValueStore.open`. */
  constructor(resources: Resources, folder: string, owner: ValueOwner, onRemoved: () => void) {
    const files = new FileSet(resources, folder, owner, onRemoved);
    this.#parts = { resources, files, owner, reader: new Reader(resources, files, owner) };
  }

  /** The reads that a `FetchScope` performs. */
  get source(): ValueSource {
    return this.#parts.reader;
  }

  /** Whether any file exists, needed or not. */
  get hasFiles(): boolean {
    return this.#parts.files.count > 0;
  }

  get isOverBudget(): boolean {
    return this.#parts.owner.isOverBudget?.() ?? false;
  }

  get isDiskShort(): boolean {
    return this.#parts.owner.isDiskShort?.() ?? false;
  }

  /** Reads a value for a peer, without repair. Resolves with undefined if it is damaged. */
  readOwn(value: ColdValue): Promise<RepairResult> {
    return this.#parts.reader.readOwn(value);
  }

  append(key: Uint8Array, revision: Revision, value: Uint8Array): ValueAddress {
    return this.#parts.files.append(key, revision, value);
  }

  /** Implements `ValueLog.valueOf`. A blocking read that fails throws `ValueReadError`. */
  valueOf(value: ColdValue): Uint8Array | undefined {
    const { reader, resources: { activeScope } } = this.#parts;
    if (activeScope !== undefined) return activeScope.resolve(reader, value);
    return reader.readBuffered(value) ?? reader.readBlocking(value);
  }

  retain(user: FileUser): () => void {
    return this.#parts.files.retain(user);
  }

  /**
   * Makes all retained values that have been appended so far durable, with their folders. Rejects
   * with `DiskError` if they cannot be written, as on a full disk; they then stay buffered. A
   * failed sync terminates the process.
   */
  sync(): Promise<void> {
    return this.#parts.files.sync();
  }

  /**
   * Deletes the files of earlier processes that the verified checkpoint does not name. A replica
   * that starts without a checkpoint passes no files. Until this or `checkpointDurable` is called,
   * all those files are kept. Returns the named files that are missing, which count as damaged.
   */
  recover(checkpointFiles: Iterable<number>): number[] {
    const missing = this.#parts.files.setCheckpoint(checkpointFiles);
    this.#parts.files.collect();
    return missing;
  }

  /**
   * Records that the log durably names a checkpoint with these files, or a full snapshot if there
   * are none. Deletes the files that only the previous checkpoint named.
   */
  checkpointDurable(files: Iterable<number>): void {
    this.recover(files);
  }

  /** Deletes the files that nothing names. Returns the bytes that only the checkpoint keeps. */
  collect(): number {
    this.#parts.files.collect();
    return this.usage().checkpointBytes;
  }

  usage(): ValueUsage {
    return this.#parts.files.addUsage(emptyUsage());
  }

  /** Returns whether `compact` would find a file to work on. */
  needsCompaction(force = false): boolean {
    return !this.#isCompacting && chooseFile(this.#parts, force) !== undefined;
  }

  /**
   * Empties one file, if one is damaged or the files exceed `VALUE_COMPACTION_RATIO`. With `force`,
   * any file with dead entries qualifies. Resolves with whether it emptied a file, and gives up on
   * a full disk. The space is freed once no checkpoint or clone names the file.
   */
  async compact(force = false): Promise<boolean> {
    const file = this.#isCompacting ? undefined : chooseFile(this.#parts, force);
    if (file === undefined) return false;
    this.#isCompacting = true;
    try {
      return await compactFile(this.#parts, file);
    } finally {
      this.#isCompacting = false;
      this.#parts.files.collect();
    }
  }

  /**
   * Verifies and repairs the next file, at the node's scrub rate. Resolves with false when a pass
   * over all files has finished; the next call then starts another.
   */
  async scrub(): Promise<boolean> {
    const { files, owner } = this.#parts;
    if (files.hasEnded) return false;
    if (this.#unscrubbed.length === 0) {
      this.#unscrubbed = [...owner.cold()?.liveBytes.keys() ?? []].sort((a, b) => b - a);
    }
    const number = this.#unscrubbed.pop();
    const file = number === undefined ? undefined : files.find(number);
    if (file !== undefined) await scrubFile(this.#parts, file);
    return this.#unscrubbed.length > 0 && !files.hasEnded;
  }

  /**
   * Deletes the files and folder of a replica whose deletion is durable. Files that a clone or a
   * read in flight still needs are deleted when it ends. Nothing may be appended afterwards.
   */
  destroy(): void {
    this.#parts.files.destroy();
  }
}
