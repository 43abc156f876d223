// The value files of one replica: rotation, and deletion by reference tracking
// (invariant: value-file-lifetime).
//
// File numbers start above every file on disk and every file that the recovered checkpoint names. A
// file is deleted only after the durable checkpoint has stopped naming it, so no checkpoint that
// recovery may use can name a number that is given out again.

import { assert } from "../base/assert.ts";
import type { Revision } from "../base/ids.ts";
import {
  VALUE_DELETION_SLICE_MS,
  VALUE_FILE_BYTES_MAX,
  VALUE_FILE_BYTES_MIN,
} from "../base/limits.ts";
import {
  FILE_SPAN_BYTES,
  type FileUser,
  VALUE_HEADER_BYTES,
  type ValueAddress,
} from "../store/cold/value_log.ts";
import {
  formatFilePath,
  KEY_BYTES_MAX,
  parseFileName,
  VALUES_FOLDER,
  writeEntry,
} from "./format.ts";
import type { Resources } from "./resources.ts";
import type { ValueOwner, ValueUsage } from "./types.ts";
import { ValueFile } from "./value_file.ts";

/** Number of files into which a partition's cold data is divided, within the size limits. */
const FILES_PER_PARTITION = 16;

export class FileSet {
  readonly #resources: Resources;
  readonly #folder: string;
  readonly #owner: ValueOwner;
  /** Called once the folder of a destroyed replica is gone. */
  readonly #onRemoved: () => void;
  readonly #files = new Map<number, ValueFile>();
  /** One object per call of `retain`, because a user may be retained more than once. */
  readonly #retained = new Set<{ readonly user: FileUser }>();
  /** Files that the durable checkpoint names. Until that is known, all files found at startup. */
  #checkpointFiles: ReadonlySet<number>;
  #nextNumber = 1;
  /** The file that takes appends. It is never a file of an earlier process. */
  #active: ValueFile | undefined;
  /** Size at which the active file is closed. */
  #activeBytesMax = 0;
  /** Number below which the directory entries of all needed files are durable. */
  #durableBelow: number;
  #areParentsSynced = false;
  #isCollectScheduled = false;
  isDestroyed = false;

  constructor(resources: Resources, folder: string, owner: ValueOwner, onRemoved: () => void) {
    this.#resources = resources;
    this.#folder = folder;
    this.#owner = owner;
    this.#onRemoved = onRemoved;
    for (const name of resources.options.disk.list(folder)) {
      const number = parseFileName(name);
      if (number !== undefined) this.#add(number, this.#readSize(number));
    }
    this.#checkpointFiles = new Set(this.#files.keys());
    this.#durableBelow = this.#nextNumber;
  }

  get count(): number {
    return this.#files.size;
  }

  /** Whether the replica is deleted or the node is stopping, so that background work must end. */
  get hasEnded(): boolean {
    return this.isDestroyed || this.#resources.isClosed;
  }

  /**
   * Returns a file, or undefined if it was deleted. A file that is still needed but missing from
   * the disk is returned as damaged.
   */
  find(number: number): ValueFile | undefined {
    const file = this.#files.get(number);
    if (file !== undefined || !this.#isRetained(number)) return file;
    return this.#addMissing(number);
  }

  append(key: Uint8Array, revision: Revision, value: Uint8Array): ValueAddress {
    const sizeBytes = VALUE_HEADER_BYTES + key.length + value.length;
    assert(key.length <= KEY_BYTES_MAX, "the key of a cold value must fit its length field");
    let file = this.#active;
    if (file === undefined || file.sizeBytes >= this.#activeBytesMax || file.isDamaged) {
      file = this.#rotate();
    }
    assert(file.sizeBytes + sizeBytes <= FILE_SPAN_BYTES, "an entry must fit its file's addresses");
    const address = file.base + file.sizeBytes;
    const buffer = this.#resources.writer.extend(file, sizeBytes);
    writeEntry(buffer.bytes, buffer.length - sizeBytes, address, key, revision, value);
    return address;
  }

  /** Ensures that `file` takes no more appends. */
  seal(file: ValueFile): void {
    if (this.#active === file) this.#active = undefined;
  }

  retain(user: FileUser): () => void {
    const reference = { user };
    this.#retained.add(reference);
    return () => {
      if (this.#retained.delete(reference) && this.isDestroyed) this.#collectLater();
    };
  }

  /** Releases a pin that the caller took by incrementing `file.pins`. */
  unpin(file: ValueFile): void {
    if (--file.pins === 0 && this.isDestroyed) this.#collectLater();
  }

  async sync(): Promise<void> {
    const { writer } = this.#resources;
    const below = this.#nextNumber;
    const files = [...this.#files.values()];
    // The pins keep the folder in place, even if the replica is destroyed concurrently.
    for (const file of files) file.pins++;
    try {
      // The unwritten bytes of a file that nothing names must not fail a checkpoint on a full disk.
      // A missing file is empty, and its folder may be missing too.
      const needed = files.filter((file) => file.sizeBytes > 0 && this.#isRetained(file.number));
      for (const file of needed) await writer.sync(file);
      if (!needed.some((file) => file.number >= this.#durableBelow)) return;
      // A file that is still unwritten has no directory entry yet.
      const unwritten = files.filter((file) => file.writtenBytes === 0 && file.sizeBytes > 0);
      await writer.syncDirectory(this.#folder);
      if (!this.#areParentsSynced) {
        await writer.syncDirectory(VALUES_FOLDER);
        await writer.syncDirectory("");
        this.#areParentsSynced = true;
      }
      this.#durableBelow = Math.min(below, ...unwritten.map((file) => file.number));
    } finally {
      for (const file of files) this.unpin(file);
    }
  }

  /** Records the files of the durable checkpoint, and returns the missing numbers. */
  setCheckpoint(numbers: Iterable<number>): number[] {
    if (this.isDestroyed) return [];
    this.#checkpointFiles = new Set(numbers);
    const missing = [...this.#checkpointFiles].filter((number) => !this.#files.has(number));
    for (const number of missing) this.#addMissing(number);
    return missing;
  }

  /** Deletes the files that nothing names. Deletions beyond one time slice follow later. */
  collect(): void {
    if (this.#resources.isClosed) return;
    const { clock } = this.#resources.options;
    const startMs = clock.monotonicMs();
    for (const file of this.#files.values()) {
      if (this.#checkpointFiles.has(file.number) || this.#isRetained(file.number)) continue;
      if (file.pins > 0) {
        // The writer's pins do not end through `unpin`.
        if (this.isDestroyed) this.#resources.whenChanged().then(() => this.#collectLater());
        continue;
      }
      if (clock.monotonicMs() - startMs > VALUE_DELETION_SLICE_MS) return this.#collectLater();
      this.seal(file);
      this.#resources.writer.discard(file);
      this.#resources.openFiles.closeIdle(file);
      if (this.#remove(file.path)) this.#files.delete(file.number);
    }
    if (this.isDestroyed && this.#files.size === 0) {
      this.#remove(this.#folder);
      this.#onRemoved();
    }
  }

  destroy(): void {
    this.isDestroyed = true;
    this.#checkpointFiles = new Set();
    // The owner need not release its live index.
    const live = this.#owner.cold();
    for (const reference of this.#retained) {
      if (reference.user === live) this.#retained.delete(reference);
    }
    this.collect();
  }

  /** Adds this replica's disk usage to `usage`. */
  addUsage(usage: ValueUsage): ValueUsage {
    const live = this.isDestroyed ? undefined : this.#owner.cold()?.liveBytes;
    for (const { number, sizeBytes, pins, isDamaged } of this.#files.values()) {
      const liveBytes = live?.get(number) ?? 0;
      usage.files++;
      usage.fileBytes += sizeBytes;
      usage.liveBytes += liveBytes;
      if (liveBytes > 0) usage.damagedFiles += Number(isDamaged);
      else if (pins > 0 || this.#isRetained(number)) usage.pinnedBytes += sizeBytes;
      else if (this.#checkpointFiles.has(number)) usage.checkpointBytes += sizeBytes;
    }
    return usage;
  }

  #isRetained(number: number): boolean {
    for (const { user } of this.#retained) if (user.liveBytes.has(number)) return true;
    return false;
  }

  #collectLater(): void {
    if (this.#isCollectScheduled) return;
    this.#isCollectScheduled = true;
    this.#resources.sleep(0).then(() => {
      this.#isCollectScheduled = false;
      this.collect();
    });
  }

  #rotate(): ValueFile {
    // The largest user is the live index, or the index that a snapshot is being loaded into.
    let dataBytes = 0;
    for (const { user } of this.#retained) {
      let sum = 0;
      for (const [number, liveBytes] of user.liveBytes) {
        sum += liveBytes;
        this.#nextNumber = Math.max(this.#nextNumber, number + 1);
      }
      dataBytes = Math.max(dataBytes, sum);
    }
    this.#activeBytesMax = Math.min(
      VALUE_FILE_BYTES_MAX,
      Math.max(VALUE_FILE_BYTES_MIN, dataBytes / FILES_PER_PARTITION),
    );
    return this.#active = this.#add(this.#nextNumber, 0);
  }

  #add(number: number, sizeBytes: number): ValueFile {
    const file = new ValueFile(this.#folder, number, sizeBytes);
    this.#files.set(number, file);
    this.#nextNumber = Math.max(this.#nextNumber, number + 1);
    return file;
  }

  #addMissing(number: number): ValueFile {
    const file = this.#add(number, 0);
    // Reach: value-file-is-missing
    file.isDamaged = true;
    this.#resources.options.log.log("error", "a value file is missing", {
      event: "values.file_missing",
      path: file.path,
    });
    return file;
  }

  /** Returns the size of a file on disk, or 0 if it cannot be opened. Reads do not depend on it. */
  #readSize(number: number): number {
    try {
      const path = formatFilePath(this.#folder, number);
      const handle = this.#resources.options.disk.open(path, { readOnly: true });
      try {
        return Math.min(handle.sizeSync(), FILE_SPAN_BYTES);
      } finally {
        handle.close();
      }
    } catch {
      return 0;
    }
  }

  /** Removes a file or empty folder, and returns whether it is gone. */
  #remove(path: string): boolean {
    const { disk, log } = this.#resources.options;
    try {
      if (disk.exists(path)) disk.remove(path);
      return true;
    } catch (error) {
      log.log("warn", "cannot delete unused values; will retry", {
        event: "values.remove_failed",
        path,
        error: String(error),
      });
      return false;
    }
  }
}
