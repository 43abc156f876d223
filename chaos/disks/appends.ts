// Finds an append between two images of a data directory, and undoes its end. The result must be a
// state that a crash during the append leaves. Nothing shows in which order a program has changed
// two files, or two parts of a file, so any change other than a single append rules a tear out.

import { Buffer } from "node:buffer";
import { findDataEnd, isZeroFrom, listAllFiles, readRange, writeRange } from "./files.ts";
import { SECTOR_BYTES } from "./torn_writes.ts";

/** Most data of one image. The node is paused while it is read. */
const IMAGE_BYTES_MAX = 32 << 20;

interface FileImage {
  /** The inode and its time of birth. A file that is replaced by a rename cannot be torn. */
  readonly identity: string;
  readonly size: number;
  readonly modifiedMs: number;
  /** The file without the zeros at its end. */
  readonly data: Buffer;
}

/** The files of a folder, by path. */
export type FolderImage = ReadonlyMap<string, FileImage>;

/** A place at which an append can be torn. */
export interface Tear {
  readonly path: string;
  /** A sector boundary within the appended bytes. */
  readonly offset: number;
  readonly end: number;
  /** True if the append has filled preallocated space, and so has left the file's size alone. */
  readonly isPreallocated: boolean;
}

/** Returns the files of a folder that no process is changing, unless they are too large. */
export function readImage(folder: string): FolderImage | undefined {
  const image = new Map<string, FileImage>();
  let total = 0;
  for (const { path, info } of listAllFiles(folder)) {
    const end = findDataEnd(path);
    if ((total += end) > IMAGE_BYTES_MAX) return undefined;
    const data = Buffer.from(readRange(path, 0, end));
    const identity = `${info.ino} ${info.birthtime?.getTime()}`;
    image.set(path, { identity, size: info.size, modifiedMs: info.mtime!.getTime(), data });
  }
  return image;
}

/** Returns whether only the padding of a last record can follow the file's data. */
function endsWithData({ size, data }: FileImage): boolean {
  return size - data.length < SECTOR_BYTES;
}

function isUnchanged(before: FileImage | undefined, after: FileImage): boolean {
  // An image ends at the first long run of zeros, so only the time shows a change beyond it.
  return before?.size === after.size && before.data.equals(after.data) &&
    (endsWithData(after) || before.modifiedMs === after.modifiedMs);
}

/** Returns where to tear, if the only change is one append that crosses a sector boundary. */
export function findTear(before: FolderImage, after: FolderImage): Tear | undefined {
  const changed = [...after].filter(([path, file]) => !isUnchanged(before.get(path), file));
  if (changed.length !== 1 || before.size !== after.size) return undefined;
  const [path, grown] = changed[0]!;
  const old = before.get(path);
  if (old?.identity !== grown.identity) return undefined;
  if (!old.data.equals(grown.data.subarray(0, old.data.length))) return undefined;
  const isPreallocated = old.size === grown.size;
  const start = isPreallocated ? old.data.length : old.size;
  const end = grown.data.length;
  const offset = (Math.floor(start / SECTOR_BYTES) + 1) * SECTOR_BYTES;
  const isAppend = isPreallocated
    ? isZeroFrom(path, end)
    : endsWithData(old) && endsWithData(grown) &&
      grown.data.subarray(old.data.length, start).every((byte) => byte === 0);
  return isAppend && offset < end ? { path, offset, end, isPreallocated } : undefined;
}

export function applyTear({ path, offset, end, isPreallocated }: Tear): void {
  if (!isPreallocated) Deno.truncateSync(path, offset);
  // An empty write still syncs, so that a later power cut cannot undo the truncation.
  writeRange(path, offset, new Uint8Array(isPreallocated ? end - offset : 0));
}
