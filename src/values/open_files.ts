// LRU pool of the descriptors of a node's value files. Each descriptor has one user at a time,
// because the calls on one descriptor run in sequence: a read would wait for other reads and syncs.
// The pool grows only while the process has descriptors to spare, and returns them on demand.

import { VALUE_FILES_OPEN_MAX } from "../base/limits.ts";
import { type Disk, DiskError, type DiskFile, type OpenOptions } from "../platform/ports.ts";
import type { ValueFile } from "./value_file.ts";

export interface Descriptor {
  readonly file: ValueFile;
  readonly handle: DiskFile;
}

export function isOutOfDescriptors(error: unknown): boolean {
  return error instanceof DiskError && error.code === "no-files";
}

export class OpenFiles {
  readonly #disk: Disk;
  /** Idle descriptors, least recently used first. */
  readonly #idle = new Set<Descriptor>();
  /** The same descriptors in the same order, by file. */
  readonly #idleByFile = new WeakMap<ValueFile, Descriptor[]>();
  #isClosed = false;
  /** Number of open descriptors. */
  size = 0;

  constructor(disk: Disk) {
    this.#disk = disk;
    disk.descriptors?.onShortage(() => this.#shrink(0));
  }

  /** Returns whether the process can afford to keep another file open. */
  mayGrow(): boolean {
    return this.#disk.descriptors?.admitsCached() ?? true;
  }

  /** Returns a read-only descriptor, which the caller must `release`. Throws `DiskError`. */
  acquire(file: ValueFile): Descriptor {
    const idle = this.#idleByFile.get(file)?.pop();
    if (idle === undefined) return this.#add(file, { readOnly: true });
    this.#idle.delete(idle);
    return idle;
  }

  /** Opens or creates a file for writing. The caller must `discard` it. Throws `DiskError`. */
  openForWriting(file: ValueFile): Descriptor {
    return this.#add(file, { create: true });
  }

  #add(file: ValueFile, options: OpenOptions): Descriptor {
    const isFull = this.size >= VALUE_FILES_OPEN_MAX || this.#idle.size > 0 && !this.mayGrow();
    if (isFull) this.#shrink(Math.min(this.size, VALUE_FILES_OPEN_MAX) - 1);
    const handle = this.#open(file, options);
    this.size++;
    return { file, handle };
  }

  release(descriptor: Descriptor): void {
    this.#idle.add(descriptor);
    const ofFile = this.#idleByFile.get(descriptor.file);
    if (ofFile === undefined) this.#idleByFile.set(descriptor.file, [descriptor]);
    else ofFile.push(descriptor);
    this.#shrink(this.#isClosed ? 0 : VALUE_FILES_OPEN_MAX);
  }

  /** Closes the idle descriptors of a file. */
  closeIdle(file: ValueFile): void {
    for (const descriptor of this.#idleByFile.get(file)?.splice(0) ?? []) this.discard(descriptor);
  }

  /** Closes each descriptor as soon as it is idle. */
  close(): void {
    this.#isClosed = true;
    this.#shrink(0);
  }

  #open(file: ValueFile, options: OpenOptions): DiskFile {
    try {
      return this.#disk.open(file.path, options);
    } catch (error) {
      if (!isOutOfDescriptors(error)) throw error;
      this.#shrink(this.size >> 1);
      return this.#disk.open(file.path, options);
    }
  }

  #shrink(size: number): void {
    if (this.size <= size) return;
    for (const { file } of this.#idle) {
      this.discard(this.#idleByFile.get(file)!.shift()!);
      if (this.size <= size) return;
    }
  }

  /** Closes a descriptor that has no unsynced data that anything needs. */
  discard(descriptor: Descriptor): void {
    this.#idle.delete(descriptor);
    this.size--;
    try {
      descriptor.handle.close();
    } catch {
      // Nothing is lost.
    }
  }
}
