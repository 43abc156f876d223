// Tears the last write of a power cut. A file system that is shut down loses all unsynced data, but
// a real disk may have stored some of its sectors. The ends of the files are therefore compared
// before and after the cut, and a part of a lost append is written back.

import type { PowerCutLoss, Random } from "../types.ts";
import { type DataFile, findDataEnd, listFiles, readRange, writeRange } from "./files.ts";

/** The unit that a disk writes atomically. */
export const SECTOR_BYTES = 512;
const TAIL_BYTES_MAX = 1 << 20;
/** Number of the most recently written files that are compared. */
const FILES_MAX = 16;
const TEAR_CHANCE = 0.5;
const READ_ATTEMPTS_MAX = 5;

/** The end of a file's data, as the program saw it. */
export interface Tail extends DataFile {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** Returns the ends of the newest files. A dying process may still rename or delete a file. */
export function readTails(folder: string): Tail[] {
  for (let attempt = 1;; attempt++) {
    try {
      return listFiles(folder).slice(0, FILES_MAX).map(readTail);
    } catch (cause) {
      if (!(cause instanceof Deno.errors.NotFound) || attempt === READ_ATTEMPTS_MAX) throw cause;
    }
  }
}

function readTail(file: DataFile): Tail {
  const end = findDataEnd(file.path);
  const offset = Math.max(0, end - TAIL_BYTES_MAX);
  return { ...file, offset, bytes: readRange(file.path, offset, end - offset) };
}

/** Returns whether the path still names the same file. A lost rename brings back an older one. */
function hasSurvived({ path, info }: DataFile): boolean {
  try {
    const { ino, birthtime } = Deno.lstatSync(path);
    return ino === info.ino && birthtime?.getTime() === info.birthtime?.getTime();
  } catch {
    return false;
  }
}

/** Measures what the power cut took from `tails`, and tears some of the lost appends. */
export function tearWrites(tails: readonly Tail[], random: Random): PowerCutLoss {
  const loss = { writes: 0, bytes: 0, directoryEntries: 0, tornWrites: 0 };
  for (const tail of tails) {
    const { path, offset, bytes } = tail;
    if (!hasSurvived(tail)) {
      loss.directoryEntries++;
      continue;
    }
    const durable = readRange(path, offset, bytes.length);
    const first = bytes.findIndex((byte, i) => byte !== (durable[i] ?? 0));
    if (first < 0) continue;
    loss.writes++;
    for (let i = first; i < bytes.length; i++) if (bytes[i] !== (durable[i] ?? 0)) loss.bytes++;
    // New data over old data could form a state that no disk produces, so only appends are torn.
    const isAppend = (first > 0 || offset === 0) && durable.subarray(first).every((byte) => !byte);
    const [low, high] = [first, bytes.length - 1]
      .map((at) => Math.floor((offset + at) / SECTOR_BYTES)) as [number, number];
    if (!isAppend || low === high || random() >= TEAR_CHANCE) continue;
    const end = (low + 1 + Math.floor(random() * (high - low))) * SECTOR_BYTES;
    writeRange(path, offset + first, bytes.subarray(first, end - offset));
    loss.tornWrites++;
  }
  return loss;
}
