// Implements `DiskFile`. Every file that can be written, and thus the whole WAL, goes through
// `Deno.open`. A file that is opened for positional reads uses `pread` through `node:fs`, which
// `Deno.FsFile` lacks.

import * as fs from "node:fs";
import type { DiskFile, OpenOptions } from "../ports.ts";
import { choosePrivateMode } from "../private_files.ts";
import { attempt, toDiskError } from "./disk_errors.ts";

/** Guards a file's descriptors against use after `close`, when another file may reuse them. */
abstract class OpenFile {
  readonly path: string;
  /** Called once the descriptors are closed. */
  onClosed: (() => void) | undefined;
  /** Number of asynchronous calls in flight. They delay the close. */
  #inFlight = 0;
  #isClosed = false;

  constructor(path: string) {
    this.path = path;
  }

  /** The file's inode number, or null on a system without one. */
  abstract get inode(): number | null;
  protected abstract closeDescriptors(): void;

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#inFlight === 0) this.#finishClose();
  }

  #finishClose(): void {
    attempt("close", this.path, () => this.closeDescriptors());
    this.onClosed?.();
  }

  protected call<T>(action: string, call: () => T): T {
    if (this.#isClosed) throw toDiskError(action, this.path, "the file is closed");
    return attempt(action, this.path, call);
  }

  protected async callAsync<T>(action: string, call: () => Promise<T>): Promise<T> {
    if (this.#isClosed) throw toDiskError(action, this.path, "the file is closed");
    this.#inFlight++;
    try {
      return await call();
    } catch (cause) {
      throw toDiskError(action, this.path, cause);
    } finally {
      if (--this.#inFlight === 0 && this.#isClosed) this.#finishClose();
    }
  }
}

/**
 * File with two handles, so that a blocking write can run during an asynchronous call. One handle
 * would not do: both calls would move its offset, and Deno rejects a blocking call on a busy handle
 * when the process is out of descriptors. `fdatasync` applies to the file, so a sync on either
 * handle covers both.
 */
export class WritableFile extends OpenFile implements DiskFile {
  readonly #blocking: Deno.FsFile;
  readonly #background: Deno.FsFile;
  /** Offset of `#blocking`, or -1 after a failed call. An append needs no seek. */
  #offset = 0;
  /** End of the queue of asynchronous calls, or undefined if it is empty. It never rejects. */
  #lastCall: Promise<void> | undefined;

  /** `retry` wraps each system call that needs a free descriptor. */
  constructor(path: string, options: OpenOptions, retry: <T>(open: () => T) => T) {
    super(path);
    const { create = false, exclusive = false, truncate = false } = options;
    const access = { read: true, write: true };
    const mode = create ? choosePrivateMode(path) : undefined;
    const first = { ...access, create, createNew: create && exclusive, truncate, mode };
    this.#blocking = retry(() => Deno.openSync(path, first));
    try {
      this.#background = retry(() => Deno.openSync(path, access));
    } catch (cause) {
      this.#blocking.close();
      // A retry must not find the file that this attempt created.
      if (first.createNew) Deno.removeSync(path);
      throw cause;
    }
  }

  get inode(): number | null {
    return this.call("stat", () => this.#blocking.statSync().ino);
  }

  writeSync(bytes: Uint8Array, offset: number): void {
    this.call("write", () => {
      this.#seek(offset);
      let done = 0;
      while (done < bytes.length) {
        done += this.#blocking.writeSync(done === 0 ? bytes : bytes.subarray(done));
      }
      this.#offset = offset + done;
    });
  }

  readSync(into: Uint8Array, offset: number): number {
    return this.call("read", () => {
      this.#seek(offset);
      let done = 0;
      while (done < into.length) {
        const count = this.#blocking.readSync(into.subarray(done));
        if (!count) break;
        done += count;
      }
      this.#offset = offset + done;
      return done;
    });
  }

  #seek(offset: number): void {
    const isThere = offset === this.#offset;
    this.#offset = -1;
    if (!isThere) this.#blocking.seekSync(offset, Deno.SeekMode.Start);
  }

  read(into: Uint8Array, offset: number): Promise<number> {
    return this.#enqueue("read", async () => {
      this.#background.seekSync(offset, Deno.SeekMode.Start);
      let done = 0;
      while (done < into.length) {
        const count = await this.#background.read(into.subarray(done));
        if (!count) break;
        done += count;
      }
      return done;
    });
  }

  write(bytes: Uint8Array, offset: number): Promise<void> {
    return this.#enqueue("write", async () => {
      this.#background.seekSync(offset, Deno.SeekMode.Start);
      let done = 0;
      while (done < bytes.length) done += await this.#background.write(bytes.subarray(done));
    });
  }

  sync(): Promise<void> {
    return this.#enqueue("sync", () => this.#background.syncData());
  }

  /** Runs `call` after the earlier asynchronous calls, with which it shares a handle. */
  #enqueue<T>(action: string, call: () => Promise<T>): Promise<T> {
    const previous = this.#lastCall;
    const result = this.callAsync(action, previous ? () => previous.then(call) : call);
    const dequeue = () => {
      if (this.#lastCall === last) this.#lastCall = undefined;
    };
    const last: Promise<void> = this.#lastCall = result.then(dequeue, dequeue);
    return result;
  }

  syncSync(): void {
    this.call("sync", () => this.#blocking.syncDataSync());
  }

  sizeSync(): number {
    return this.call("stat", () => this.#blocking.statSync().size);
  }

  truncateSync(sizeBytes: number): void {
    this.call("truncate", () => this.#blocking.truncateSync(sizeBytes));
  }

  protected closeDescriptors(): void {
    this.#background.close();
    this.#blocking.close();
  }
}

function rejectWrite(): never {
  throw new Error("Cannot write a file that was opened with readOnly");
}

/** Read-only file with one descriptor. Its reads share no offset. */
export class ReadOnlyFile extends OpenFile implements DiskFile {
  readonly #descriptor: number;

  constructor(path: string) {
    super(path);
    this.#descriptor = fs.openSync(path, fs.constants.O_RDONLY);
  }

  get inode(): number {
    return this.call("stat", () => fs.fstatSync(this.#descriptor).ino);
  }

  readSync(into: Uint8Array, offset: number): number {
    return this.call("read", () => {
      let done = 0;
      while (done < into.length) {
        const count = fs.readSync(this.#descriptor, into, done, into.length - done, offset + done);
        if (count === 0) break;
        done += count;
      }
      return done;
    });
  }

  read(into: Uint8Array, offset: number): Promise<number> {
    return this.callAsync("read", async () => {
      let done = 0;
      while (done < into.length) {
        const count = await new Promise<number>((resolve, reject) => {
          const finish = (cause: Error | null, bytes: number) =>
            cause === null ? resolve(bytes) : reject(cause);
          fs.read(this.#descriptor, into, done, into.length - done, offset + done, finish);
        });
        if (count === 0) break;
        done += count;
      }
      return done;
    });
  }

  sizeSync(): number {
    return this.call("stat", () => fs.fstatSync(this.#descriptor).size);
  }

  // The caller asked for a read-only file, so each of these calls is a bug.
  readonly writeSync = rejectWrite;
  readonly write = rejectWrite;
  readonly sync = rejectWrite;
  readonly syncSync = rejectWrite;
  readonly truncateSync = rejectWrite;

  protected closeDescriptors(): void {
    fs.closeSync(this.#descriptor);
  }
}
