// An append-only file of checksummed lines, which a person can read with `grep`.
//
//   line   newline | CRC-32 of the payload as 8 hex digits | space | payload | newline
//
// A reader can continue after a damaged line. With two newlines between payloads, one damaged byte
// never costs two lines.

import { crc32 } from "node:zlib";
import { concatBytes, latin1FromRange, utf8Bytes } from "../../base/bytes.ts";
import type { Disk, DiskFile, OpenOptions } from "../../platform/ports.ts";
import { readExactly } from "../copy/journal.ts";

const NEWLINE = 0x0a;
const CHECK_LENGTH = 8;
const PAYLOAD_OFFSET = CHECK_LENGTH + 1;

export interface Line {
  /** Position in the file, without the newlines. */
  readonly offset: number;
  readonly bytes: Uint8Array;
}

function formatCheck(payload: Uint8Array | string): string {
  return crc32(payload).toString(16).padStart(CHECK_LENGTH, "0");
}

/** Returns the checksum that a line starts with. */
export function readCheck(line: Uint8Array): string {
  return latin1FromRange(line, 0, Math.min(CHECK_LENGTH, line.length));
}

/** Returns the payload of a line, or undefined if the line is damaged. */
export function verifyLine(line: Uint8Array): Uint8Array | undefined {
  const payload = line.subarray(PAYLOAD_OFFSET);
  return payload.length > 0 && readCheck(line) === formatCheck(payload) ? payload : undefined;
}

/** Calls that write must not overlap. All calls throw `DiskError`. */
export class LineFile {
  /** End of the lines that count. A failed write may have left more. */
  sizeBytes = 0;
  readonly #disk: Disk;
  readonly #path: string;
  #writer: DiskFile | undefined;
  /** Whether the file's name is known to be durable. */
  #isLinked = false;
  #needsRepair = false;

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
  }

  /** Yields the lines of an existing file. The caller must have synced its directory. */
  *load(): Generator<Line> {
    using file = this.open({ readOnly: true });
    const bytes = readExactly(file, 0, this.sizeBytes = file.sizeSync())!;
    this.#isLinked = true;
    for (let offset = 0, end; offset < bytes.length; offset = end + 1) {
      end = bytes[offset] === NEWLINE ? offset : bytes.indexOf(NEWLINE, offset);
      if (end < 0) end = bytes.length;
      if (end > offset) yield { offset, bytes: bytes.subarray(offset, end) };
    }
  }

  open(options: OpenOptions): DiskFile & Disposable {
    const file = this.#disk.open(this.#path, options);
    return Object.assign(file, { [Symbol.dispose]: () => file.close() });
  }

  /** Appends payloads without a newline in them. The file stays open until `close`. */
  async append(payloads: readonly string[]): Promise<Line[]> {
    if (this.#needsRepair) await this.repair();
    const file = this.#writer ??= this.open({ create: true });
    const lines = payloads.map((payload) => utf8Bytes(`\n${formatCheck(payload)} ${payload}\n`));
    this.#needsRepair = true;
    file.writeSync(lines.length === 1 ? lines[0] : concatBytes(lines), this.sizeBytes);
    await file.sync();
    if (!this.#isLinked) await this.#disk.syncDirectory("");
    this.#isLinked = true;
    this.#needsRepair = false;
    return lines.map((line) => ({
      offset: (this.sizeBytes += line.length) - line.length + 1,
      bytes: line.subarray(1, -1),
    }));
  }

  /** Ignores everything from `offset` on. The next write removes it. */
  discardFrom(offset: number): void {
    this.sizeBytes = offset;
    this.#needsRepair = true;
  }

  /** Removes durably what a failed write has left. */
  async repair(): Promise<void> {
    if (!this.#needsRepair) return;
    using file = this.open({ create: true });
    file.truncateSync(this.sizeBytes);
    await file.sync();
    this.#needsRepair = false;
  }

  close(): void {
    const writer = this.#writer;
    this.#writer = undefined;
    writer?.close();
  }

  remove(): void {
    this.close();
    this.#disk.remove(this.#path);
  }
}
