// Finds the data in the files of an unknown program. Logs are often preallocated, so the data of a
// file is taken to end at its first long run of zeros.

import { Buffer } from "node:buffer";

const CHUNK_BYTES = 1 << 20;
const ZEROS = Buffer.alloc(CHUNK_BYTES);

export interface DataFile {
  readonly path: string;
  readonly info: Deno.FileInfo;
}

/** Returns the regular files under `folder`. */
export function listAllFiles(folder: string): DataFile[] {
  return [...Deno.readDirSync(folder)].flatMap(({ name, isDirectory, isFile }) => {
    const path = `${folder}/${name}`;
    return isDirectory ? listAllFiles(path) : isFile ? [{ path, info: Deno.statSync(path) }] : [];
  });
}

/** Returns the regular, non-empty files under `folder`, with the most recently written first. */
export function listFiles(folder: string): DataFile[] {
  return listAllFiles(folder).filter(({ info }) => info.size > 0)
    .sort((a, b) => b.info.mtime!.getTime() - a.info.mtime!.getTime());
}

/** Reads `length` bytes, or fewer at the end of the file. */
export function readRange(path: string, offset: number, length: number): Uint8Array {
  using file = Deno.openSync(path);
  file.seekSync(offset, Deno.SeekMode.Start);
  const bytes = new Uint8Array(length);
  let filled = 0;
  while (filled < length) {
    const count = file.readSync(bytes.subarray(filled));
    if (count === null) break;
    filled += count;
  }
  return bytes.subarray(0, filled);
}

export function writeRange(path: string, offset: number, bytes: Uint8Array): void {
  using file = Deno.openSync(path, { write: true });
  file.seekSync(offset, Deno.SeekMode.Start);
  for (let at = 0; at < bytes.length;) at += file.writeSync(bytes.subarray(at));
  file.syncSync();
}

/** Returns the position after the last byte of a file's data. */
export function findDataEnd(path: string): number {
  let end = 0;
  for (let offset = 0;; offset += CHUNK_BYTES) {
    const chunk = readRange(path, offset, CHUNK_BYTES);
    if (ZEROS.subarray(0, chunk.length).equals(chunk)) return end;
    let length = chunk.length;
    while (chunk[length - 1] === 0) length--;
    end = offset + length;
  }
}

/** Returns whether a file has only zeros from `start` on. */
export function isZeroFrom(path: string, start: number): boolean {
  for (let offset = start;; offset += CHUNK_BYTES) {
    const chunk = readRange(path, offset, CHUNK_BYTES);
    if (!ZEROS.subarray(0, chunk.length).equals(chunk)) return false;
    if (chunk.length < CHUNK_BYTES) return true;
  }
}

/** Deletes the contents of `folder`, which may be a mount point. */
export function emptyFolder(folder: string): void {
  for (const { name } of [...Deno.readDirSync(folder)]) {
    Deno.removeSync(`${folder}/${name}`, { recursive: true });
  }
}
