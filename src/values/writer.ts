// Write-behind buffering for all value files of a node. Appends are synchronous and go to pooled
// buffers, which one write or sync at a time moves to the disk. A buffer is freed only after its
// write has succeeded, so a full disk causes backpressure and loses nothing.

import {
  VALUE_BUFFERED_BYTES_MAX,
  VALUE_FILES_OPEN_MAX,
  VALUE_RETRY_MS,
  VALUE_SYNC_EVERY_BYTES,
  VALUE_WRITE_BYTES,
} from "../base/limits.ts";
import { DiskError, type TimerHandle } from "../platform/ports.ts";
import { type Descriptor, isOutOfDescriptors, type OpenFiles } from "./open_files.ts";
import type { ValueCounters, ValueStoreOptions } from "./types.ts";
import type { ValueFile, WriteBuffer } from "./value_file.ts";

/** Free buffers that are kept for reuse. */
const SPARE_BUFFERS = 8;

/** A file with unsynced data. It stays open, because a close could hide a write-back error. */
interface DirtyFile {
  readonly descriptor: Descriptor;
  unsyncedBytes: number;
}

export class Writer {
  readonly #options: ValueStoreOptions;
  readonly #openFiles: OpenFiles;
  readonly #counters: ValueCounters;
  /** Called when buffers are freed, when a write fails, and when a job unpins its file. */
  readonly #onChange: () => void;
  /** Files with write buffers, in the order in which they are served. */
  readonly #pending = new Set<ValueFile>();
  readonly #dirty = new Map<ValueFile, DirtyFile>();
  readonly #spare: Uint8Array[] = [];
  /** End of the chain of jobs that use the disk. It never rejects. */
  #lastJob: Promise<void> = Promise.resolve();
  /** Start of the next or current run of `#drain`. */
  #drainTimer: TimerHandle | undefined;
  #isClosed = false;
  bufferedBytes = 0;
  /** Whether the last write failed. */
  isStalled = false;

  constructor(
    options: ValueStoreOptions,
    openFiles: OpenFiles,
    counters: ValueCounters,
    onChange: () => void,
  ) {
    this.#options = options;
    this.#openFiles = openFiles;
    this.#counters = counters;
    this.#onChange = onChange;
  }

  get hasRoom(): boolean {
    return this.bufferedBytes < VALUE_BUFFERED_BYTES_MAX;
  }

  /** Extends a file by `sizeBytes`. The caller must fill the returned buffer's end immediately. */
  extend(file: ValueFile, sizeBytes: number): WriteBuffer {
    let buffer = file.buffers.at(-1);
    if (
      buffer === undefined || buffer.isWriting || buffer.length + sizeBytes > buffer.bytes.length
    ) {
      const bytes = sizeBytes > VALUE_WRITE_BYTES
        ? new Uint8Array(sizeBytes)
        : this.#spare.pop() ?? new Uint8Array(VALUE_WRITE_BYTES);
      buffer = { bytes, offset: file.sizeBytes, length: 0, isWriting: false };
      file.buffers.push(buffer);
      this.bufferedBytes += bytes.length;
      this.#pending.add(file);
      if (!this.#isClosed) this.#drainTimer ??= this.#options.clock.defer(() => this.#drain());
    }
    buffer.length += sizeBytes;
    file.sizeBytes += sizeBytes;
    return buffer;
  }

  /** Writes what has been appended to a file so far. Rejects with `DiskError` if a write fails. */
  async flush(file: ValueFile): Promise<void> {
    const end = file.sizeBytes;
    while (file.writtenBytes < end) await this.#enqueue(file, () => this.#writeBuffer(file));
  }

  /** Works like `flush`, and makes the file's content durable. */
  async sync(file: ValueFile): Promise<void> {
    await this.flush(file);
    // `close` forgets which files are dirty, and `#enqueue` then rejects.
    if (this.#dirty.has(file) || this.#isClosed) {
      await this.#enqueue(file, () => this.#syncFile(file));
    }
  }

  /** Syncs a directory. Rejects only if no descriptor is available, so that no sync started. */
  async syncDirectory(path: string): Promise<void> {
    try {
      await this.#options.disk.syncDirectory(path);
    } catch (cause) {
      if (isOutOfDescriptors(cause)) throw cause;
      await this.#fail(cause);
    }
  }

  /** Drops the buffers and unsynced state of a file that is being deleted. It must have no pins. */
  discard(file: ValueFile): void {
    for (const buffer of file.buffers.splice(0)) this.#free(buffer);
    this.#pending.delete(file);
    if (this.#pending.size === 0) this.isStalled = false;
    this.#markClean(file);
    this.#onChange();
  }

  /** Stops writing. No checkpoint names the bytes that are still buffered or unsynced. */
  close(): void {
    this.#isClosed = true;
    this.#drainTimer?.cancel();
    for (const file of this.#dirty.keys()) if (file.pins === 0) this.#markClean(file);
  }

  async #drain(): Promise<void> {
    let hasFailed = false;
    // One round gives each file one write, so that a file that fails does not block the others.
    while (this.#pending.size > 0 && !hasFailed && !this.#isClosed) {
      for (const file of [...this.#pending]) {
        await this.#enqueue(file, () => this.#writeBuffer(file)).catch(() => hasFailed = true);
      }
    }
    this.#drainTimer = hasFailed && !this.#isClosed
      ? this.#options.clock.setTimer(VALUE_RETRY_MS, () => this.#drain())
      : undefined;
  }

  /** Runs `job` after all earlier jobs, and pins `file` until it ends. */
  #enqueue(file: ValueFile, job: () => Promise<void>): Promise<void> {
    file.pins++;
    const result = this.#lastJob.then(() => {
      if (this.#isClosed) throw new DiskError("other", `Cannot write ${file.path}: it is closed`);
      return job();
    }).finally(() => this.#unpin(file));
    this.#lastJob = result.catch(() => {});
    return result;
  }

  #unpin(file: ValueFile): void {
    file.pins--;
    if (this.#isClosed) this.#markClean(file);
    this.#onChange();
  }

  /** Writes the first buffer of a file, if it has any. */
  async #writeBuffer(file: ValueFile): Promise<void> {
    const buffer = file.buffers[0];
    if (buffer === undefined) return;
    let dirty: DirtyFile;
    try {
      dirty = this.#dirty.get(file) ?? await this.#markDirty(file);
      buffer.isWriting = true;
      await dirty.descriptor.handle.write(buffer.bytes.subarray(0, buffer.length), buffer.offset);
    } catch (error) {
      buffer.isWriting = false;
      this.#onWriteFailed(file, error);
      throw error;
    }
    this.isStalled = false;
    this.#counters.writtenBytes += buffer.length;
    dirty.unsyncedBytes += buffer.length;
    file.buffers.shift();
    if (file.buffers.length === 0) this.#pending.delete(file);
    this.#free(buffer);
    this.#onChange();
    if (dirty.unsyncedBytes >= VALUE_SYNC_EVERY_BYTES) await this.#syncFile(file);
  }

  #onWriteFailed(file: ValueFile, error: unknown): void {
    // Reach: value-write-fails
    this.#counters.failedWrites++;
    if (!this.isStalled) {
      this.#options.log.log("warn", "cannot write a value file; keeping its values in memory", {
        event: "values.write_failed",
        path: file.path,
        error: String(error),
      });
    }
    this.isStalled = true;
    this.#onChange();
  }

  async #markDirty(file: ValueFile): Promise<DirtyFile> {
    // A dirty file cannot be closed on demand, so there are few while descriptors are short.
    const isFull = () => this.#dirty.size >= VALUE_FILES_OPEN_MAX / 2 || !this.#openFiles.mayGrow();
    while (this.#dirty.size > 0 && isFull()) {
      const [oldest] = this.#dirty.keys();
      oldest.pins++;
      await this.#syncFile(oldest);
      this.#unpin(oldest);
    }
    if (file.writtenBytes === 0) this.#options.disk.mkdir(file.folder);
    const dirty = { descriptor: this.#openFiles.openForWriting(file), unsyncedBytes: 0 };
    this.#dirty.set(file, dirty);
    return dirty;
  }

  #markClean(file: ValueFile): void {
    const dirty = this.#dirty.get(file);
    if (dirty === undefined) return;
    this.#dirty.delete(file);
    this.#openFiles.discard(dirty.descriptor);
  }

  async #syncFile(file: ValueFile): Promise<void> {
    try {
      await this.#dirty.get(file)?.descriptor.handle.sync();
    } catch (cause) {
      await this.#fail(cause);
    }
    this.#markClean(file);
  }

  /** Terminates the process (invariant: failed-sync-is-fatal). */
  #fail(cause: unknown): Promise<never> {
    try {
      this.#options.process.fatal("Cannot sync a value file", cause);
    } catch {
      // In simulation, `fatal` throws instead of exiting. No caller may continue.
      return new Promise<never>(() => {});
    }
  }

  #free({ bytes }: WriteBuffer): void {
    this.bufferedBytes -= bytes.length;
    if (bytes.length === VALUE_WRITE_BYTES && this.#spare.length < SPARE_BUFFERS) {
      this.#spare.push(bytes);
    }
  }
}
