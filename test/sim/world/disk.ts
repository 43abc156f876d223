// In-memory disk with crash semantics. It tracks unsynced data (by 512-byte sector), file sizes and
// directory entries, so a power cut can lose writes that a process crash keeps. It can have a size
// and a bandwidth. All randomness and delays are injected, which makes it deterministic.

import { assert } from "../../../src/base/assert.ts";
import {
  type Disk,
  DiskError,
  type DiskErrorCode,
  type DiskFile,
  type OpenOptions,
  type Random,
} from "../../../src/platform/ports.ts";
import { Mount, SimHandle } from "./disk_handles.ts";
import { SimDirectory, SimFile } from "./disk_image.ts";

/** Runs `callback` once after `delayMs` of simulated time. */
export type Schedule = (delayMs: number, callback: () => void) => void;

export interface SimDiskOptions {
  /** Scheduler for asynchronous calls. The default ignores the delay and uses a microtask. */
  readonly schedule?: Schedule;
  /** Returns the latency of one sync. The default is 0. */
  readonly syncDelayMs?: () => number;
  /** Returns the latency of one asynchronous read. The default is 0. */
  readonly readDelayMs?: (path: string) => number;
  /** Returns the simulated time. A disk with a limited bandwidth needs it. */
  readonly nowMs?: () => number;
  /** Write bandwidth. The default is unlimited. */
  readonly bytesPerSecond?: number | undefined;
  /** Disk capacity. Files are charged in full pages. The default is effectively unlimited. */
  readonly quotaBytes?: number | undefined;
}

/** A disk call, as passed to the `onCall` hook. */
export interface DiskCall {
  readonly kind: "write" | "sync" | "sync-directory" | "create" | "rename" | "remove" | "truncate";
  readonly path: string;
}

/** An effectively unlimited quota. */
export const NO_QUOTA_BYTES = 2 ** 50;

export class SimDisk implements Disk {
  #root: SimDirectory;
  readonly #schedule: Schedule;
  readonly #syncDelayMs: () => number;
  readonly readDelayMs: (path: string) => number;
  /** Current process incarnation. Handles opened by earlier incarnations are invalid. */
  #incarnation = 0;
  #locked = false;
  quotaBytes: number;
  /** The disks that are folders of one file system, including this disk. They have one quota. */
  sharing: readonly SimDisk[] = [this];
  /**
   * Interval of the file system's commits, or 0. As on btrfs, deleted space is reported as free only
   * after the next commit, and a write that needs the space forces a commit.
   */
  commitMs = 0;
  /** Space that has been deleted, and the time of the commit that frees it. */
  #pinned = { sizeBytes: 0, untilMs: 0 };
  bytesPerSecond: number;
  readonly #nowMs: () => number;
  /** Time at which the disk has transferred the data of all syncs so far. */
  #idleAtMs = 0;
  /**
   * Hook that runs before each mutating call. If it returns an error code, the call fails with that
   * code. If it crashes the process, the call has no effect.
   */
  onCall: ((call: DiskCall) => DiskErrorCode | undefined) | undefined;
  /**
   * Hook that runs on each write until it returns an offset. That write then lands at the offset.
   */
  misdirectNextWrite:
    | ((path: string, offset: number, lengthBytes: number) => number | undefined)
    | undefined;
  syncCount = 0;
  /** Total size of all writes. */
  writtenBytes = 0;
  /** Handles that the current incarnation has opened through its mount and not closed. */
  readonly openHandles = new Set<DiskFile>();

  constructor(options: SimDiskOptions = {}, root: SimDirectory = new SimDirectory()) {
    this.#schedule = options.schedule ?? ((_delayMs, callback) => queueMicrotask(callback));
    this.#syncDelayMs = options.syncDelayMs ?? (() => 0);
    this.readDelayMs = options.readDelayMs ?? (() => 0);
    this.quotaBytes = options.quotaBytes ?? NO_QUOTA_BYTES;
    this.bytesPerSecond = options.bytesPerSecond ?? Infinity;
    this.#nowMs = options.nowMs ?? (() => 0);
    this.#root = root;
  }

  // ------------------------------------------------------------------------------------------ faults

  /**
   * Simulates a process crash: invalidates open files and releases the lock, but keeps all writes.
   */
  crashProcess(): void {
    this.#incarnation++;
    this.openHandles.clear();
    this.#locked = false;
    this.onCall = undefined;
    this.misdirectNextWrite = undefined;
  }

  /** Simulates a power cut. `random` decides which unsynced changes survive. */
  powerCut(random: Random): void {
    this.crashProcess();
    this.#root.powerCut(random);
  }

  /** Flips the bits of `mask` in one byte, both on the medium and in the page cache. */
  rot(path: string, offset: number, mask: number): void {
    this.#file(path).rot(offset, mask);
  }

  /** Returns an independent disk with the same content, all of it synced. */
  clone(options: SimDiskOptions = {}): SimDisk {
    return new SimDisk(options, this.#root.clone());
  }

  /** Returns the content of every file, by path. */
  dump(): Map<string, Uint8Array> {
    const files = new Map<string, Uint8Array>();
    this.#root.walk("", (path, file) => files.set(path, file.content()));
    return files;
  }

  /** Returns the size of the data in each file, by path. Preallocated space does not count. */
  measureFiles(): Map<string, number> {
    const sizes = new Map<string, number>();
    this.#root.walk("", (path, file) => sizes.set(path, file.writtenBytes));
    return sizes;
  }

  /** Returns a view of the disk that fails once the current incarnation has crashed. */
  mount(): Disk {
    return new Mount(this, this.#incarnation);
  }

  // -------------------------------------------------------------------------------------------- Disk

  open(path: string, options: OpenOptions = {}): DiskFile {
    const { parent, name } = this.#parentOf(path);
    const found = parent.get(name);
    if (found instanceof SimDirectory) {
      throw new DiskError("other", `Cannot open ${path}: a folder`);
    }
    let file = found;
    if (file === undefined) {
      if (!options.create) throw new DiskError("not-found", `Cannot open ${path}: no such file`);
      this.#hook("create", path);
      file = new SimFile();
      parent.set(name, file);
    } else if (options.create && options.exclusive) {
      throw new DiskError("exists", `Cannot create ${path}: it is there`);
    } else if (options.truncate) {
      this.#hook("truncate", path);
      this.truncate(file, 0);
    }
    return new SimHandle(this, path, file, this.#incarnation);
  }

  mkdir(path: string): void {
    let folder = this.#root;
    for (const name of splitPath(path)) {
      let next = folder.get(name);
      if (next === undefined) {
        this.#hook("create", path);
        folder.set(name, next = new SimDirectory());
      }
      if (!(next instanceof SimDirectory)) throw new DiskError("exists", `${path} is a file`);
      folder = next;
    }
  }

  list(path: string): string[] {
    const folder = this.#lookup(path);
    return folder instanceof SimDirectory ? folder.names().sort() : [];
  }

  exists(path: string): boolean {
    return this.#lookup(path) !== undefined;
  }

  rename(from: string, to: string): void {
    const source = this.#parentOf(from);
    const target = this.#parentOf(to);
    const node = source.parent.get(source.name);
    if (node === undefined) throw new DiskError("not-found", `Cannot rename ${from}: no such file`);
    this.#hook("rename", from);
    this.#pin(target.parent.get(target.name)?.allocatedBytes ?? 0);
    SimDirectory.rename(source.parent, source.name, target.parent, target.name, node);
  }

  remove(path: string): void {
    const { parent, name } = this.#parentOf(path);
    if (parent.get(name) === undefined) return;
    this.#hook("remove", path);
    this.#pin(parent.get(name)!.allocatedBytes);
    parent.set(name, undefined);
  }

  syncDirectory(path: string): Promise<void> {
    const folder = this.#folder(path);
    const count = folder.unsyncedCount;
    return this.complete(this.syncDelay(0), () => {
      this.#hook("sync-directory", path);
      folder.sync(Math.min(count, folder.unsyncedCount));
    });
  }

  syncDirectorySync(path: string): void {
    this.#hook("sync-directory", path);
    const folder = this.#folder(path);
    folder.sync(folder.unsyncedCount);
  }

  lock(): void {
    if (this.#locked) throw new DiskError("locked", "Cannot lock: another process holds the lock");
    this.#locked = true;
  }

  freeBytes(): number {
    const writableBytes = this.writableBytes();
    const freeBytes = this.sharing.reduce((left, disk) => left - disk.#pinnedBytes, writableBytes);
    if (freeBytes >= 0) return freeBytes;
    // A lower quota stands for another program's write.
    this.#commit();
    return Math.max(0, writableBytes);
  }

  /** Returns the space that writes can take, which includes the space that a commit would free. */
  writableBytes(): number {
    return this.sharing.reduce((left, disk) => left - disk.usedBytes(), this.quotaBytes);
  }

  get #pinnedBytes(): number {
    return this.#nowMs() < this.#pinned.untilMs ? this.#pinned.sizeBytes : 0;
  }

  #commit(): void {
    for (const disk of this.sharing) disk.#pinned.sizeBytes = 0;
  }

  #pin(sizeBytes: number): void {
    if (this.commitMs === 0) return;
    const untilMs = (Math.floor(this.#nowMs() / this.commitMs) + 1) * this.commitMs;
    this.#pinned = { sizeBytes: this.#pinnedBytes + sizeBytes, untilMs };
  }

  usedBytes(): number {
    return this.#root.allocatedBytes;
  }

  // ----------------------------------------------------------------------------- for the file handles

  /** Runs `action` after `delayMs`, unless the incarnation has crashed by then. */
  complete<T>(delayMs: number, action: () => T): Promise<T> {
    const incarnation = this.#incarnation;
    return new Promise((resolve, reject) => {
      this.#schedule(delayMs, () => {
        if (incarnation !== this.#incarnation) return;
        try {
          resolve(action());
        } catch (error) {
          if (incarnation === this.#incarnation) reject(error);
        }
      });
    });
  }

  /**
   * Returns the duration of a sync that starts now. It transfers `sizeBytes` after the data of the
   * earlier syncs, and then has a latency that does not occupy the disk.
   */
  syncDelay(sizeBytes: number): number {
    const nowMs = this.#nowMs();
    this.#idleAtMs = Math.max(this.#idleAtMs, nowMs) + 1000 * sizeBytes / this.bytesPerSecond;
    return this.#idleAtMs - nowMs + this.#syncDelayMs();
  }

  isAlive(incarnation: number): boolean {
    return incarnation === this.#incarnation;
  }

  check(incarnation: number): void {
    if (!this.isAlive(incarnation)) {
      throw new DiskError("other", "Cannot use the disk: this incarnation has ended");
    }
  }

  write(path: string, file: SimFile, bytes: Uint8Array, offset: number): void {
    this.#hook("write", path);
    // The file may have been renamed since the handle was opened.
    const misdirected = this.misdirectNextWrite?.(
      this.#pathOf(file) ?? path,
      offset,
      bytes.length,
    );
    if (misdirected !== undefined) this.misdirectNextWrite = undefined;
    const landing = misdirected ?? offset;
    const growth = file.growthBytes(landing + bytes.length);
    if (growth > 0 && this.quotaBytes < NO_QUOTA_BYTES && growth > this.freeBytes()) {
      this.#commit();
      if (growth > this.freeBytes()) {
        throw new DiskError("no-space", `Cannot write ${path}: no space left`);
      }
    }
    file.write(bytes, landing);
    this.writtenBytes += bytes.length;
  }

  truncate(file: SimFile, sizeBytes: number): void {
    const { allocatedBytes } = file;
    file.truncate(sizeBytes);
    this.#pin(Math.max(0, allocatedBytes - file.allocatedBytes));
  }

  #pathOf(file: SimFile): string | undefined {
    let found: string | undefined;
    this.#root.walk("", (path, other) => {
      if (other === file) found = path;
    });
    return found;
  }

  #hook(kind: DiskCall["kind"], path: string): void {
    const incarnation = this.#incarnation;
    const code = this.onCall?.({ kind, path });
    this.check(incarnation);
    if (code !== undefined) throw new DiskError(code, `Cannot ${kind} ${path}: injected ${code}`);
  }

  /** Counts a sync and runs the hook for it. Called when the sync completes. */
  syncHook(path: string): void {
    this.syncCount++;
    this.#hook("sync", path);
  }

  #lookup(path: string): SimDirectory | SimFile | undefined {
    let node: SimDirectory | SimFile | undefined = this.#root;
    for (const name of splitPath(path)) {
      if (!(node instanceof SimDirectory)) return undefined;
      node = node.get(name);
    }
    return node;
  }

  #folder(path: string): SimDirectory {
    const folder = this.#lookup(path);
    if (!(folder instanceof SimDirectory)) throw new DiskError("not-found", `No folder ${path}`);
    return folder;
  }

  #file(path: string): SimFile {
    const file = this.#lookup(path);
    assert(file instanceof SimFile, `${path} must be a file`);
    return file;
  }

  #parentOf(path: string): { parent: SimDirectory; name: string } {
    const names = splitPath(path);
    const name = names.pop();
    if (name === undefined) throw new DiskError("other", "Cannot use the root as a file");
    const parent = this.#lookup(names.join("/"));
    if (!(parent instanceof SimDirectory)) {
      throw new DiskError("not-found", `Cannot reach ${path}: no such folder`);
    }
    return { parent, name };
  }
}

function splitPath(path: string): string[] {
  const names = path.split("/").filter((name) => name !== "");
  if (names.includes("..")) throw new DiskError("other", `Cannot leave the directory: got ${path}`);
  return names;
}
