// The part of Deno's file API that the tools use, on a simulated disk with a single directory.

import { utf8Bytes } from "../../../../src/base/bytes.ts";
import type { Disk, DiskFile } from "../../../../src/platform/ports.ts";
import type { SeededRandom } from "../../world/random.ts";

const CHUNK_SIZES_BYTES = [3, 100, 1000, 65_536];

/** Returns a stream that calls `read` with buffers of random sizes until it returns null. */
export function streamChunks(
  random: SeededRandom,
  read: (into: Uint8Array) => number | null,
): ReadableStream<Uint8Array> {
  return new ReadableStream(
    {
      pull(controller) {
        const chunk = new Uint8Array(random.pick(CHUNK_SIZES_BYTES));
        const count = read(chunk);
        if (count === null) controller.close();
        else controller.enqueue(chunk.subarray(0, count));
      },
    },
    { highWaterMark: 0 },
  );
}

/** A `Deno.FsFile` whose writes are sometimes short. */
class OpenFile {
  readonly #file: DiskFile;
  readonly #random: SeededRandom;
  #offset = 0;

  constructor(file: DiskFile, random: SeededRandom) {
    this.#file = file;
    this.#random = random;
  }

  get readable(): ReadableStream<Uint8Array> {
    return streamChunks(this.#random, (into) => this.readSync(into));
  }

  readSync(into: Uint8Array): number | null {
    const count = this.#file.readSync(into, this.#offset);
    this.#offset += count;
    return count || null;
  }

  writeSync(bytes: Uint8Array): number {
    const isShort = bytes.length > 0 && this.#random.chance(0.2);
    const count = isShort ? 1 + this.#random.int(bytes.length) : bytes.length;
    this.#file.writeSync(bytes.subarray(0, count), this.#offset);
    this.#offset += count;
    return count;
  }

  seekSync(offset: number, mode: Deno.SeekMode): number {
    return this.#offset = offset + [0, this.#offset, this.#file.sizeSync()][mode];
  }

  truncateSync(sizeBytes = 0): void {
    this.#file.truncateSync(sizeBytes);
  }

  syncSync(): void {
    this.#file.syncSync();
  }

  syncDataSync(): void {
    this.#file.syncSync();
  }

  isTerminal(): boolean {
    return false;
  }

  close(): void {}

  [Symbol.dispose](): void {}
}

/** Returns the replacements for `banAmbient`. `disk` returns the calling process's view. */
export function fileGlobals(disk: () => Disk, random: SeededRandom): Record<string, unknown> {
  let temporaryCount = 0;
  // A temporary folder is only a prefix of file names.
  const isFolder = (path: string) => /^(\.|folder-\d+)$/.test(path);
  const flat = (path: string) => path.replace(/^(folder-\d+)\//, "$1-");
  const existing = (path: string) => {
    if (disk().exists(flat(path))) return flat(path);
    throw new Deno.errors.NotFound(`No such file or directory: ${path}`);
  };
  const read = (path: string) => {
    const file = disk().open(existing(path));
    const bytes = new Uint8Array(file.sizeSync());
    file.readSync(bytes, 0);
    return bytes;
  };
  return {
    "Deno.openSync": (path: string, { create, truncate }: Deno.OpenOptions = {}) => {
      if (isFolder(path)) {
        return { syncSync: () => disk().syncDirectorySync(""), [Symbol.dispose]() {} };
      }
      return new OpenFile(
        disk().open(create ? flat(path) : existing(path), { create, truncate }),
        random,
      );
    },
    "Deno.statSync": (path: string) => {
      return { isFile: true, isDirectory: false, size: disk().open(existing(path)).sizeSync() };
    },
    "Deno.realPathSync": existing,
    "Deno.readFileSync": read,
    "Deno.readTextFileSync": (path: string) => new TextDecoder().decode(read(path)),
    "Deno.writeTextFileSync": (path: string, text: string) =>
      disk().open(flat(path), { create: true, truncate: true }).writeSync(utf8Bytes(text), 0),
    "Deno.renameSync": (from: string, to: string) => disk().rename(existing(from), flat(to)),
    "Deno.removeSync": (path: string) => isFolder(path) || disk().remove(existing(path)),
    "Deno.makeTempDirSync": () => `folder-${temporaryCount++}`,
    "Deno.makeTempFileSync": () => {
      const path = `temporary-${temporaryCount++}`;
      disk().open(path, { create: true });
      return path;
    },
  };
}
