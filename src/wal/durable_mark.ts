// The durable mark: the file `wal/mark`, which records a position up to which the WAL has been
// synced. Recovery uses it to distinguish corruption from a torn tail (invariants: commit-frames,
// torn-tail-or-corrupt). Writes alternate between two slots, so a torn write leaves the other slot
// valid.
//
// Each slot is 64 bytes, at offset 0 and 4096:
//
// | offset | bytes | field                                                              |
// | ------ | ----- | ------------------------------------------------------------------ |
// | 0      | 8     | magic "PONTMARK"                                                   |
// | 8      | 4, 4  | format version; crc32 of bytes 0..12                               |
// | 16     | 8     | counter; the valid slot with the higher value wins                 |
// | 24     | 8, 8  | segment, offset: all earlier data is durable                       |
// | 40     | 4     | chained checksum at that offset                                    |
// | 44     | 16    | zero                                                               |
// | 60     | 4     | crc32 of bytes 0..60                                               |

import { crc32 } from "node:zlib";
import { type Disk, DiskError, type DiskFile } from "../platform/ports.ts";
import { getU64, MARK_FORMAT_VERSION, readPreamble, setU64, viewOf } from "./format.ts";
import { type LogPosition, WalError } from "./types.ts";

const MARK_FILE = "mark";
const SLOT_SPACING_BYTES = 4096;
const SLOT_BYTES = 64;
const MAGIC = [0x50, 0x4f, 0x4e, 0x54, 0x4d, 0x41, 0x52, 0x4b];

interface Mark extends LogPosition {
  readonly counter: number;
  readonly chain: number;
}

/** Result of reading the mark. `damaged` means that the file exists but neither slot is valid. */
export type MarkReading =
  | { readonly kind: "ok"; readonly mark: Mark; readonly badSlots: number }
  | { readonly kind: "absent" }
  | { readonly kind: "damaged" };

function encodeSlot(mark: Mark): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(SLOT_BYTES);
  const view = viewOf(bytes);
  bytes.set(MAGIC);
  view.setUint32(8, MARK_FORMAT_VERSION, true);
  view.setUint32(12, crc32(bytes.subarray(0, 12)), true);
  setU64(view, 16, mark.counter);
  setU64(view, 24, mark.segment);
  setU64(view, 32, mark.offset);
  view.setUint32(40, mark.chain, true);
  view.setUint32(60, crc32(bytes.subarray(0, 60)), true);
  return bytes;
}

function decodeSlot(bytes: Uint8Array, path: string): Mark | undefined {
  const preamble = readPreamble(bytes, MAGIC, MARK_FORMAT_VERSION);
  if (preamble.kind === "newer") throw newerVersion(path, preamble.version, MARK_FORMAT_VERSION);
  if (preamble.kind !== "ok" || bytes.length < SLOT_BYTES) return undefined;
  const view = viewOf(bytes);
  if (view.getUint32(60, true) !== crc32(bytes.subarray(0, 60))) return undefined;
  return {
    counter: getU64(view, 16),
    segment: getU64(view, 24),
    offset: getU64(view, 32),
    chain: view.getUint32(40, true),
  };
}

export function newerVersion(path: string, version: number, known: number): WalError {
  return new WalError(
    "newer-version",
    `Cannot read ${path}: it has format version ${version}, but this binary supports up to ${known}; ` +
      "run a newer version of Pontoon on this directory",
  );
}

/** Reads the mark in `folder` without modifying it. Throws `WalError` with code `newer-version`. */
export function readMark(disk: Disk, folder: string): MarkReading {
  const path = `${folder}/${MARK_FILE}`;
  let file: DiskFile;
  try {
    file = disk.open(path);
  } catch (error) {
    if (error instanceof DiskError && error.code === "not-found") return { kind: "absent" };
    throw error;
  }
  try {
    const marks = [0, 1].map((slot) => {
      const bytes = new Uint8Array(SLOT_BYTES);
      const read = file.readSync(bytes, slot * SLOT_SPACING_BYTES);
      return decodeSlot(bytes.subarray(0, read), path);
    }).filter((mark) => mark !== undefined);
    if (marks.length === 0) return { kind: "damaged" };
    const mark = marks.reduce((a, b) => b.counter > a.counter ? b : a);
    return { kind: "ok", mark, badSlots: 2 - marks.length };
  } finally {
    file.close();
  }
}

/** Writer for the durable mark. At most one write may be in flight. */
export class MarkFile {
  readonly #file: DiskFile;
  #counter: number;

  private constructor(file: DiskFile, counter: number) {
    this.#file = file;
    this.#counter = counter;
  }

  /** Opens or creates the file. A new file is durable when this returns. */
  static open(disk: Disk, folder: string, found: MarkReading): MarkFile {
    const file = disk.open(`${folder}/${MARK_FILE}`, { create: true });
    const mark = new MarkFile(file, found.kind === "ok" ? found.mark.counter : 0);
    if (found.kind !== "ok") {
      // Initialize both slots, so that two invalid slots always indicate damage and never a new
      // log.
      for (let slot = 0; slot < 2; slot++) mark.writeSync({ segment: 0, offset: 0 }, 0);
      file.syncSync();
      disk.syncDirectorySync(folder);
    }
    return mark;
  }

  /** Writes the mark to the older slot. It is durable only after `sync`. */
  write(position: LogPosition, chain: number): Promise<void> {
    return this.#file.write(...this.#encodeNext(position, chain));
  }

  writeSync(position: LogPosition, chain: number): void {
    this.#file.writeSync(...this.#encodeNext(position, chain));
  }

  #encodeNext(position: LogPosition, chain: number): [slot: Uint8Array, offset: number] {
    const counter = ++this.#counter;
    return [encodeSlot({ ...position, chain, counter }), (counter & 1) * SLOT_SPACING_BYTES];
  }

  sync(): Promise<void> {
    return this.#file.sync();
  }

  syncSync(): void {
    this.#file.syncSync();
  }

  close(): void {
    this.#file.close();
  }
}
