// LRU cache of the descriptors of a node's value files. A descriptor in use is never closed.

import { VALUE_FILES_OPEN_MAX } from "../base/limits/values.ts";
import { type Disk, DiskError, type DiskFile, type OpenOptions } from "../platform/ports.ts";
import type { ValueFile } from "./value_file.ts";

export interface Descriptor {
  readonly handle: DiskFile;
  users: number;
  /** Value of a counter at the last use. */
  usedAt: number;
}

export function isOutOfDescriptors(error: unknown): boolean {
  return error instanceof DiskError && error.code === "no-files";
}

export class OpenFiles {
  readonly #disk: Disk;
  readonly #open = new Map<ValueFile, Descriptor>();
  #uses = 0;
  #isClosed = false;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Returns the file's descriptor, which the caller must `release`. Throws `DiskError`. */
  acquire(file: ValueFile, options?: OpenOptions): Descriptor {
    let descriptor = this.#open.get(file);
    if (descriptor === undefined) {
      this.#shrink(VALUE_FILES_OPEN_MAX - 1);
      descriptor = { handle: this.#openHandle(file, options), users: 0, usedAt: 0 };
      this.#open.set(file, descriptor);
    }
    descriptor.users++;
    descriptor.usedAt = ++this.#uses;
    return descriptor;
  }

  release(descriptor: Descriptor): void {
    descriptor.users--;
    this.#shrink(this.#isClosed ? 0 : VALUE_FILES_OPEN_MAX);
  }

  /** Closes the file's descriptor, unless it is in use. */
  closeIdle(file: ValueFile): void {
    const descriptor = this.#open.get(file);
    if (descriptor === undefined || descriptor.users > 0) return;
    this.#open.delete(file);
    try {
      descriptor.handle.close();
    } catch {
      // An idle descriptor has no unsynced data that anything needs, so nothing is lost.
    }
  }

  /** Closes each descriptor as soon as it is idle. */
  close(): void {
    this.#isClosed = true;
    this.#shrink(0);
  }

  #openHandle(file: ValueFile, options: OpenOptions | undefined): DiskFile {
    try {
      return this.#disk.open(file.path, options);
    } catch (error) {
      if (!isOutOfDescriptors(error)) throw error;
      this.#shrink(this.#open.size >> 1);
      return this.#disk.open(file.path, options);
    }
  }

  #shrink(size: number): void {
    while (this.#open.size > size) {
      let oldest: ValueFile | undefined;
      let oldestAt = Infinity;
      this.#open.forEach(({ users, usedAt }, file) => {
        if (users > 0 || usedAt >= oldestAt) return;
        oldest = file;
        oldestAt = usedAt;
      });
      if (oldest === undefined) return;
      this.closeIdle(oldest);
    }
  }
}
