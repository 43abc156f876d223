// Reusable buffer of outgoing frames. Encoders write directly into the last frame, which stays open
// until it is completed.

import { assert } from "../base/assert.ts";
import { BytesWriter } from "../base/codec.ts";
import { FRAME_HEADER_BYTES, FrameType, writeFrameHeader } from "./frame.ts";

/** Initial buffer size. It is small because most links are quiet. */
const INITIAL_BYTES = 2 * 1024;
const NO_HEADER = new Uint8Array(FRAME_HEADER_BYTES);

export class FrameWriter {
  /** Underlying writer. Bytes written to it extend the open frame's payload. */
  readonly payload: BytesWriter;
  #openAt = -1;
  #openType = 0;

  constructor(initialBytes = INITIAL_BYTES) {
    this.payload = new BytesWriter(initialBytes);
  }

  /** Bytes written, headers included. */
  get length(): number {
    return this.payload.length;
  }

  /** Type of the open frame, or 0. */
  get openType(): number {
    return this.#openAt < 0 ? 0 : this.#openType;
  }

  /** Payload bytes of the open frame so far. */
  get openBytes(): number {
    return this.#openAt < 0 ? 0 : this.length - this.#openAt - FRAME_HEADER_BYTES;
  }

  /** Completes the previous frame and opens a new one. Returns its offset. */
  open(type: number): number {
    this.complete();
    this.#openAt = this.length;
    this.#openType = type;
    this.payload.raw(NO_HEADER);
    return this.#openAt;
  }

  /** Completes the open frame, if there is one. */
  complete(): void {
    if (this.#openAt < 0) return;
    writeFrameHeader(this.payload.view(this.#openAt), this.#openType, this.openBytes);
    this.#openAt = -1;
  }

  /** Appends a complete frame and returns its offset. */
  append(type: number, payload: Uint8Array): number {
    const offset = this.open(type);
    this.payload.raw(payload);
    this.complete();
    return offset;
  }

  /**
   * Turns the completed frame at `offset`, with a payload of `lengthBytes`, into a Void frame that
   * the receiver skips.
   */
  withdraw(offset: number, lengthBytes: number): void {
    assert(offset !== this.#openAt, "cannot withdraw an open frame");
    writeFrameHeader(this.payload.view(offset), FrameType.Void, lengthBytes);
  }

  /**
   * Completes the open frame and returns a view of all frames, valid until the next write or
   * `clear`.
   */
  view(): Uint8Array<ArrayBuffer> {
    this.complete();
    return this.payload.view();
  }

  /** Discards all frames but keeps the buffer. */
  clear(): void {
    this.payload.clear();
    this.#openAt = -1;
  }
}

/** Encodes a standalone frame, for handshakes and control calls. */
export function singleFrame(type: number, payload: Uint8Array): Uint8Array<ArrayBuffer> {
  const frame = new Uint8Array(FRAME_HEADER_BYTES + payload.length);
  frame.set(payload, FRAME_HEADER_BYTES);
  writeFrameHeader(frame, type, payload.length);
  return frame;
}
