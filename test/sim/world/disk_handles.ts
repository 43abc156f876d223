// A process's handles to a simulated disk: the mounted directory and open files. Calls on them fail
// once the process has died.

import { assertAttached } from "../../../src/base/bytes.ts";
import type { Disk, DiskFile, OpenOptions } from "../../../src/platform/ports.ts";
import type { SimDisk } from "./disk.ts";
import type { SimFile, SyncRound } from "./disk_image.ts";

/** One incarnation's view of the disk. */
export class Mount implements Disk {
  readonly #disk: SimDisk;
  readonly #incarnation: number;

  constructor(disk: SimDisk, incarnation: number) {
    this.#disk = disk;
    this.#incarnation = incarnation;
  }

  get #alive(): SimDisk {
    this.#disk.check(this.#incarnation);
    return this.#disk;
  }

  open(path: string, options?: OpenOptions): DiskFile {
    const handle = this.#alive.open(path, options);
    this.#disk.openHandles.add(handle);
    return handle;
  }

  mkdir(path: string): void {
    this.#alive.mkdir(path);
  }

  list(path: string): string[] {
    return this.#alive.list(path);
  }

  exists(path: string): boolean {
    return this.#alive.exists(path);
  }

  rename(from: string, to: string): void {
    this.#alive.rename(from, to);
  }

  remove(path: string): void {
    this.#alive.remove(path);
  }

  syncDirectory(path: string): Promise<void> {
    return this.#alive.syncDirectory(path);
  }

  syncDirectorySync(path: string): void {
    this.#alive.syncDirectorySync(path);
  }

  lock(): void {
    this.#alive.lock();
  }

  freeBytes(): number {
    return this.#alive.freeBytes();
  }
}

export class SimHandle implements DiskFile {
  readonly path: string;
  readonly #disk: SimDisk;
  readonly #file: SimFile;
  readonly #incarnation: number;

  constructor(disk: SimDisk, path: string, file: SimFile, incarnation: number) {
    this.path = path;
    this.#disk = disk;
    this.#file = file;
    this.#incarnation = incarnation;
  }

  writeSync(bytes: Uint8Array, offset: number): void {
    this.#disk.check(this.#incarnation);
    assertAttached(bytes);
    this.#disk.write(this.path, this.#file, bytes, offset);
  }

  readSync(into: Uint8Array, offset: number): number {
    this.#disk.check(this.#incarnation);
    assertAttached(into);
    return this.#file.read(into, offset);
  }

  read(into: Uint8Array, offset: number): Promise<number> {
    return this.#disk.complete(
      this.#disk.readDelayMs(this.path),
      () => this.readSync(into, offset),
    );
  }

  write(bytes: Uint8Array, offset: number): Promise<void> {
    return this.#disk.complete(0, () => this.writeSync(bytes, offset));
  }

  sync(): Promise<void> {
    this.#disk.check(this.#incarnation);
    const round = this.#file.beginSync();
    return this.#disk.complete(this.#disk.syncDelay(round.dirtyBytes), () => this.#endSync(round));
  }

  syncSync(): void {
    this.#disk.check(this.#incarnation);
    this.#endSync(this.#file.beginSync());
  }

  #endSync(round: SyncRound): void {
    try {
      this.#disk.syncHook(this.path);
    } catch (error) {
      // A sync interrupted by a process crash has not failed. A later sync can still cover its
      // writes.
      if (this.#disk.isAlive(this.#incarnation)) this.#file.endSync(round, false);
      throw error;
    }
    this.#file.endSync(round, true);
  }

  sizeSync(): number {
    this.#disk.check(this.#incarnation);
    return this.#file.sizeBytes;
  }

  truncateSync(sizeBytes: number): void {
    this.#disk.check(this.#incarnation);
    this.#disk.truncate(this.#file, sizeBytes);
  }

  close(): void {
    // Use after close is not detected here.
    this.#disk.openHandles.delete(this);
  }
}
