// Length-prefixed, checksummed framing for peer connections. A frame that fails validation is never
// skipped: it closes the link.
//
//   offset size
//        0    4  payload length, big-endian
//        4    1  type
//        5    1  flags, 0 in this version
//        6    2  checksum of the preceding six bytes, see headerCheck()
//        8    4  CRC-32 of the payload
//       12       payload

import { crc32 } from "node:zlib";
import { NO_BYTES } from "../base/bytes.ts";
import { CodecError } from "../base/codec.ts";
import { PEER_LARGE_PAYLOAD_BYTES } from "../base/limits.ts";

export const FRAME_HEADER_BYTES = 12;

/** Frame types. The numbers are part of the protocol, and the gaps allow for additions. */
export const FrameType = {
  Hello: 1,
  Welcome: 2,
  Proof: 3,
  Ready: 4,
  Refuse: 5,
  Ping: 16,
  Pong: 17,
  Raft: 32,
  Request: 33,
  Response: 34,
  /** Opaque best-effort payload, used for snapshot transfer and gossip. */
  Datagram: 35,
  /** The sender's broken links (`link_state.ts`). */
  LinkState: 36,
  Call: 48,
  CallReply: 49,
  /** Sent in place of `Call` to open a tunnel (`relay.ts`). */
  Relay: 50,
  /** A frame that was withdrawn before it was sent. Its payload is ignored. */
  Void: 63,
} as const;

/**
 * Computes a checksum of the length, type and flags that detects every single-bit error. A corrupt
 * length is thus detected immediately, instead of after waiting for bytes that never arrive.
 */
export function headerCheck(lengthBytes: number, type: number, flags: number): number {
  return (Math.imul(lengthBytes ^ (type << 24) ^ (flags << 16) ^ 0x504e_544e, 0x9e37_79b1) >>> 16);
}

/**
 * Writes the header at the start of `frame`. The payload of `lengthBytes` must already be in place.
 */
export function writeFrameHeader(frame: Uint8Array, type: number, lengthBytes: number): void {
  const payload = frame.subarray(FRAME_HEADER_BYTES, FRAME_HEADER_BYTES + lengthBytes);
  putU32(frame, 0, lengthBytes);
  putU32(frame, 4, type << 24 | headerCheck(lengthBytes, type, 0));
  putU32(frame, 8, crc32(payload));
}

/** Writes a big-endian u32. Creating a `DataView` would cost several times more than the writes. */
function putU32(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value >>> 24;
  bytes[offset + 1] = value >>> 16;
  bytes[offset + 2] = value >>> 8;
  bytes[offset + 3] = value;
}

export interface Frame {
  readonly type: number;
  /** Frame payload. Unless `owned`, it is valid only until the next call to `readBuffer()`. */
  readonly payload: Uint8Array;
  /** Whether the payload has a dedicated buffer that is never overwritten. */
  readonly owned: boolean;
}

interface LargeFrame {
  readonly type: number;
  readonly checksum: number;
  readonly payload: Uint8Array;
  filledBytes: number;
}

const FIRST_BUFFER_BYTES = 4 * 1024;

/**
 * Incremental decoder that splits a byte stream into frames.
 *
 * *Contract:* repeatedly read into `readBuffer()`, call `filled()`, and then call `next()` until it
 * returns undefined. The stream is unusable after a `CodecError`.
 */
export class FrameReader {
  /** Read buffer. It starts small because most links are quiet, and grows up to `#bufferBytes`. */
  #buffer: Uint8Array<ArrayBuffer>;
  #view: DataView;
  readonly #bufferBytes: number;
  #start = 0;
  #end = 0;
  /** Whether the last read filled the buffer. */
  #isFull = false;
  #large: LargeFrame | null = null;
  /** Maximum payload size. It is raised after the peer has authenticated. */
  payloadBytesMax: number;

  constructor(bufferBytes: number, payloadBytesMax: number) {
    this.#bufferBytes = bufferBytes;
    this.#buffer = new Uint8Array(Math.min(bufferBytes, FIRST_BUFFER_BYTES));
    this.#view = new DataView(this.#buffer.buffer);
    this.payloadBytesMax = payloadBytesMax;
  }

  /** Returns the non-empty buffer into which the next bytes must be read. */
  readBuffer(): Uint8Array {
    if (this.#large !== null) return this.#large.payload.subarray(this.#large.filledBytes);
    if (this.#start > 0) {
      this.#buffer.copyWithin(0, this.#start, this.#end);
      this.#end -= this.#start;
      this.#start = 0;
    }
    if (this.#isFull && this.#buffer.length < this.#bufferBytes) {
      const larger = new Uint8Array(Math.min(this.#buffer.length * 4, this.#bufferBytes));
      larger.set(this.#buffer.subarray(0, this.#end));
      this.#buffer = larger;
      this.#view = new DataView(larger.buffer);
    }
    this.#isFull = false;
    return this.#end === 0 ? this.#buffer : this.#buffer.subarray(this.#end);
  }

  /** Records that `count` bytes were read into the buffer returned by `readBuffer()`. */
  filled(count: number): void {
    if (this.#large !== null) this.#large.filledBytes += count;
    else {
      this.#end += count;
      this.#isFull = this.#end === this.#buffer.length;
    }
  }

  /**
   * Returns the next complete frame, or undefined if more bytes are needed. Throws `CodecError`.
   */
  next(): Frame | undefined {
    if (this.#large === null) {
      const frame = this.#nextSmall();
      if (frame !== undefined || this.#large === null) return frame;
    }
    return this.#takeLarge(this.#large);
  }

  #nextSmall(): Frame | undefined {
    const start = this.#start;
    const available = this.#end - start;
    // A TLS alert is shorter than a header.
    if (available >= 2 && isTlsRecord(this.#view.getUint16(start))) {
      throw new CodecError("the peer uses TLS and this node does not: pass --ca to all or none");
    }
    if (available < FRAME_HEADER_BYTES) return undefined;
    const lengthBytes = this.#view.getUint32(start);
    const type = this.#buffer[start + 4];
    const flags = this.#buffer[start + 5];
    if (this.#view.getUint16(start + 6) !== headerCheck(lengthBytes, type, flags)) {
      throw new CodecError("damaged frame header: checksum mismatch");
    }
    if (flags !== 0) throw new CodecError(`unknown frame flags ${flags}`);
    // Reach: RECEIVE_BUFFER_BYTES
    if (lengthBytes > this.payloadBytesMax) {
      throw new CodecError(
        `oversized frame: ${lengthBytes} bytes of type ${type}, at most ${this.payloadBytesMax}`,
      );
    }
    const checksum = this.#view.getUint32(start + 8);
    const payloadStart = start + FRAME_HEADER_BYTES;
    if (lengthBytes > Math.min(PEER_LARGE_PAYLOAD_BYTES, this.#bufferBytes - FRAME_HEADER_BYTES)) {
      const payload = new Uint8Array(lengthBytes);
      const filledBytes = Math.min(lengthBytes, this.#end - payloadStart);
      payload.set(this.#buffer.subarray(payloadStart, payloadStart + filledBytes));
      this.#start = payloadStart + filledBytes;
      this.#large = { type, checksum, payload, filledBytes };
      return undefined;
    }
    if (available < FRAME_HEADER_BYTES + lengthBytes) return undefined;
    const payloadEnd = payloadStart + lengthBytes;
    this.#start = payloadEnd;
    const payload = lengthBytes === 0 ? NO_BYTES : this.#buffer.subarray(payloadStart, payloadEnd);
    verify(payload, checksum, type);
    return { type, payload, owned: false };
  }

  /** Size of the payload that is being read into a dedicated buffer, or 0 if there is none. */
  get largeBytes(): number {
    return this.#large?.payload.length ?? 0;
  }

  #takeLarge(large: LargeFrame): Frame | undefined {
    if (large.filledBytes < large.payload.length) return undefined;
    this.#large = null;
    verify(large.payload, large.checksum, large.type);
    return { type: large.type, payload: large.payload, owned: true };
  }
}

/** Recognizes a TLS alert or handshake by its first two bytes. No frame is that long. */
function isTlsRecord(prefix: number): boolean {
  return prefix === 0x1503 || prefix === 0x1603;
}

function verify(payload: Uint8Array, checksum: number, type: number): void {
  if (crc32(payload) !== checksum) {
    throw new CodecError(
      `damaged frame: checksum of ${payload.length} bytes of type ${type} does not match`,
    );
  }
}
