// Reads and verifies a snapshot file, either as chunks for loading or as raw frames from an offset
// for sending. All returned data is checksummed. Frame reads are asynchronous, and only one may be
// in flight per reader.

import { concatBytes } from "../base/bytes.ts";
import { SNAPSHOT_READ_WINDOW_BYTES } from "../base/limits.ts";
import type { Disk, DiskFile } from "../platform/ports.ts";
import {
  decodeHeader,
  FOOTER_BYTES,
  FRAME_HEADER_BYTES,
  type FrameAt,
  frameAt,
  FrameChain,
  type Header,
  HEADER_FIXED_BYTES,
  isFooter,
  SNAPSHOT_FORMAT_VERSION,
} from "./format.ts";
import { SnapshotError } from "./types.ts";

/**
 * Reads and verifies the header, which is small enough to read synchronously. Throws
 * `SnapshotError`.
 */
export function readHeaderSync(file: DiskFile, path: string): Header {
  let bytes = new Uint8Array(HEADER_FIXED_BYTES);
  for (;;) {
    const read = file.readSync(bytes, 0);
    const reading = decodeHeader(bytes.subarray(0, read));
    if (reading.kind === "ok") return reading.header;
    if (reading.kind === "newer") {
      throw new SnapshotError(
        "newer-version",
        `Cannot read ${path}: it has format version ${reading.version}, but this binary supports up to ` +
          `${SNAPSHOT_FORMAT_VERSION}; run a newer version of Pontoon on this directory`,
      );
    }
    if (reading.kind === "damaged" || read < bytes.length) {
      throw new SnapshotError("damaged", `Cannot read ${path}: its header is damaged`);
    }
    bytes = new Uint8Array(reading.neededBytes);
  }
}

/**
 * Returns true if the file ends with a footer that matches its header. Does not verify the frames.
 */
export function hasFooterSync(file: DiskFile, header: Header): boolean {
  const sizeBytes = file.sizeSync();
  if (sizeBytes < header.sizeBytes + FOOTER_BYTES) return false;
  const bytes = new Uint8Array(FOOTER_BYTES);
  return file.readSync(bytes, sizeBytes - FOOTER_BYTES) === FOOTER_BYTES &&
    isFooter(bytes, header.seed);
}

/** Result of reading at a frame boundary. */
type Found =
  | {
    readonly kind: "frame";
    readonly frame: FrameAt;
    /** Raw bytes of the frame, including its header. */
    readonly raw: Uint8Array<ArrayBuffer>;
    readonly data: Uint8Array<ArrayBuffer>;
  }
  | { readonly kind: "footer" }
  | { readonly kind: "damaged"; readonly reason: string };

export class SnapshotFileReader {
  readonly path: string;
  readonly header: Header;
  readonly sizeBytes: number;
  readonly #file: DiskFile;
  #chain: FrameChain;
  /** Offset of the next frame. */
  #offset: number;
  #window: Uint8Array<ArrayBuffer> = new Uint8Array(0);
  #windowStart = 0;
  /** Whether reads reuse the window's buffer, which invalidates earlier views. */
  #isReused = false;

  /** Opens the file. Throws `DiskError`, or `SnapshotError` if the header is unreadable. */
  constructor(disk: Disk, path: string) {
    this.path = path;
    this.#file = disk.open(path, { readOnly: true });
    this.sizeBytes = this.#file.sizeSync();
    this.header = readHeaderSync(this.#file, path);
    this.#offset = this.header.sizeBytes;
    this.#chain = new FrameChain(this.header.seed);
  }

  close(): void {
    this.#file.close();
  }

  /** Offset of the next frame; everything before it has been verified. */
  get offset(): number {
    return this.#offset;
  }

  get chain(): FrameChain {
    return this.#chain;
  }

  /**
   * Yields the verified chunks as they were written. A chunk is valid only until the next chunk is
   * requested. Throws `SnapshotError` with code `damaged`.
   */
  async *chunks(): AsyncGenerator<Uint8Array<ArrayBuffer>> {
    // Reuse the buffer, because faulting in fresh memory costs more than the read itself.
    this.#isReused = true;
    let parts: Uint8Array<ArrayBuffer>[] = [];
    for (;;) {
      const found = await this.next();
      if (found.kind === "damaged") throw this.#damaged(found.reason);
      if (found.kind === "footer") {
        if (parts.length > 0) throw this.#damaged("it ends within a chunk");
        return;
      }
      const isPart = found.frame.continues || parts.length > 0;
      parts.push(isPart ? found.data.slice() : found.data);
      if (found.frame.continues) continue;
      yield parts.length === 1 ? parts[0] : concatBytes(parts);
      parts = [];
    }
  }

  /** Reads and verifies the next frame and moves past it, or verifies the footer. */
  async next(): Promise<Found> {
    const head = await this.#at(this.#offset, FRAME_HEADER_BYTES);
    if (head === undefined) return { kind: "damaged", reason: "it ends without a footer" };
    const frame = frameAt(head, 0);
    if (frame === undefined) return { kind: "damaged", reason: "a frame has no valid length" };
    if (frame === "footer") {
      const footer = await this.#at(this.#offset, FOOTER_BYTES);
      const whole = footer !== undefined && this.#chain.closedBy(footer) &&
        this.#offset + FOOTER_BYTES === this.sizeBytes;
      return whole ? { kind: "footer" } : { kind: "damaged", reason: "its footer is invalid" };
    }
    const raw = await this.#at(this.#offset, FRAME_HEADER_BYTES + frame.dataBytes);
    if (raw === undefined) return { kind: "damaged", reason: "it ends within a frame" };
    const data = raw.subarray(FRAME_HEADER_BYTES);
    if (!this.#chain.accept(frame, data)) {
      return { kind: "damaged", reason: `the frame at byte ${this.#offset} has a wrong checksum` };
    }
    this.#offset += FRAME_HEADER_BYTES + frame.dataBytes;
    return { kind: "frame", frame, raw, data };
  }

  /** Verifies and skips frames up to `offset`. Returns false if no frame ends exactly there. */
  async skipTo(offset: number): Promise<boolean> {
    while (this.#offset < offset) {
      if ((await this.next()).kind !== "frame") return false;
    }
    return this.#offset === offset;
  }

  /**
   * Returns the raw bytes of the next verified frames, limited to `bytesMax` but at least one
   * frame. The footer is returned alone as the last piece. Throws `SnapshotError` with code
   * `damaged`.
   */
  async piece(bytesMax: number): Promise<{ bytes: Uint8Array<ArrayBuffer>; last: boolean }> {
    const start = this.#offset;
    const parts: Uint8Array<ArrayBuffer>[] = [];
    for (;;) {
      const head = await this.#at(this.#offset, FRAME_HEADER_BYTES);
      const frame = head === undefined ? undefined : frameAt(head, 0);
      const lengthBytes = frame === undefined || frame === "footer"
        ? 0
        : FRAME_HEADER_BYTES + frame.dataBytes;
      const full = this.#offset + lengthBytes - start > bytesMax || frame === "footer";
      // Reach: SNAPSHOT_CHUNK_BYTES
      if (full && parts.length > 0) return { bytes: concatBytes(parts), last: false };
      const at = this.#offset;
      const found = await this.next();
      if (found.kind === "damaged") throw this.#damaged(found.reason);
      if (found.kind === "footer") {
        return { bytes: (await this.#at(at, FOOTER_BYTES))!, last: true };
      }
      parts.push(found.raw);
    }
  }

  /**
   * Returns `length` bytes at `offset`, or undefined if the file is too short. The view stays valid
   * unless the buffer is reused.
   */
  async #at(offset: number, length: number): Promise<Uint8Array<ArrayBuffer> | undefined> {
    let at = offset - this.#windowStart;
    if (at < 0 || at + length > this.#window.length) {
      if (offset + length > this.sizeBytes) return undefined;
      const windowBytes = Math.min(
        Math.max(SNAPSHOT_READ_WINDOW_BYTES, length),
        this.sizeBytes - offset,
      );
      // Reach: SNAPSHOT_READ_WINDOW_BYTES
      const { buffer } = this.#window;
      const window = this.#isReused && buffer.byteLength >= windowBytes
        ? new Uint8Array(buffer, 0, windowBytes)
        : new Uint8Array(windowBytes);
      const read = await this.#file.read(window, offset);
      this.#window = window.subarray(0, read);
      this.#windowStart = offset;
      at = 0;
      if (length > read) return undefined;
    }
    return this.#window.subarray(at, at + length);
  }

  #damaged(reason: string): SnapshotError {
    return new SnapshotError("damaged", `Cannot read ${this.path}: ${reason}`);
  }
}
