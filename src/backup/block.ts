// Checksummed, length-prefixed framing for partition dumps and backup files. The reader never
// returns a payload whose checksum is wrong.
//
// Integers are big-endian. A stream or file is a sequence of blocks numbered from 0:
//
//   offset size
//        0    4  "PNTB"
//        4    1  type, see BlockType
//        5    1  flags, 0 in this version
//        6    4  partition, or 0 if the block belongs to no partition
//       10    4  run: the number of the attempt to dump this partition
//       14    4  sequence number
//       18    4  payload length, at most 16 MiB
//       22    4  CRC-32 of bytes 0..22 and the payload
//       26       payload

import { crc32 } from "node:zlib";
import { assert } from "../base/assert.ts";
import { bytesEqual, NO_BYTES } from "../base/bytes.ts";
import { BytesWriter, CodecError } from "../base/codec.ts";

export const BlockType = {
  /** JSON {@linkcode FileHeader}. The first block of a file; streams have none. */
  Header: 1,
  /** JSON {@linkcode CopyBegin}. */
  Begin: 2,
  /** Records in key order. */
  Records: 3,
  /** JSON {@linkcode CopyEnd}. */
  End: 4,
  /** Changes that follow the partition's previous `Changes` block, or its dump. */
  Changes: 5,
  /** JSON with a `reason`. The file has no later changes of this partition. */
  ChangesGone: 6,
  /** JSON {@linkcode FileTrailer}. The last block of a complete file. */
  Trailer: 7,
  /** Item chunks of large collections. They precede the records that they belong to. */
  Items: 8,
  /** JSON {@linkcode CutRecord}: a consistent cut. */
  Cut: 9,
  /** JSON {@linkcode DamagedKey}: a key that the dump leaves out, because its value is damaged. */
  Damaged: 10,
} as const;

/** Request header in which a client declares the highest block type that it can read. */
export const BLOCK_TYPES_HEADER = "pontoon-block-types";

export type BlockType = typeof BlockType[keyof typeof BlockType];

export const BLOCK_HEADER_SIZE_BYTES = 26;
/** Payload limit, which fits one value of the maximum size plus the rest of its block. */
export const BLOCK_PAYLOAD_SIZE_BYTES_MAX = 16 * 1024 * 1024;

const MAGIC = Uint8Array.of(0x50, 0x4e, 0x54, 0x42);
const CHECKSUM_OFFSET = 22;

export interface Block {
  readonly type: BlockType;
  readonly partition: number;
  readonly run: number;
  readonly sequence: number;
  readonly payload: Uint8Array<ArrayBuffer>;
}

function isBlockType(type: number): type is BlockType {
  return type >= BlockType.Header && type <= BlockType.Damaged;
}

function computeChecksum(header: Uint8Array, payload: Uint8Array): number {
  return crc32(payload, crc32(header.subarray(0, CHECKSUM_OFFSET)));
}

/** Encodes a block's header and payload. */
export function encodeBlock(block: Block): Uint8Array<ArrayBuffer> {
  const { type, partition, run, sequence, payload } = block;
  assert(payload.length <= BLOCK_PAYLOAD_SIZE_BYTES_MAX, "block payload exceeds the size limit");
  const bytes = new Uint8Array(BLOCK_HEADER_SIZE_BYTES + payload.length);
  const view = new DataView(bytes.buffer);
  bytes.set(MAGIC);
  bytes[4] = type;
  view.setUint32(6, partition);
  view.setUint32(10, run);
  view.setUint32(14, sequence);
  view.setUint32(18, payload.length);
  bytes.set(payload, BLOCK_HEADER_SIZE_BYTES);
  view.setUint32(CHECKSUM_OFFSET, computeChecksum(bytes, payload));
  return bytes;
}

/**
 * Incremental decoder that splits a byte stream into blocks. It checks sequence numbers as well as
 * checksums, so it also detects missing, reordered and duplicated blocks.
 */
export class BlockReader {
  /** Byte offset of the next block. All earlier bytes have been read and verified. */
  offset = 0;
  /** Expected sequence number of the next block. */
  sequence = 0;
  /** The last block as it was encoded. The view is valid until the next `push`. */
  encoded: Uint8Array = NO_BYTES;
  /** The input, of which the first `#readBytes` have been returned as blocks. */
  readonly #buffer = new BytesWriter();
  #readBytes = 0;

  /** Creates a reader for input that starts with `bytes`, at any block of its stream. */
  static resumeAt(bytes: Uint8Array): BlockReader {
    const reader = new BlockReader();
    if (bytes.length < BLOCK_HEADER_SIZE_BYTES) return reader;
    reader.sequence = new DataView(bytes.buffer, bytes.byteOffset).getUint32(14);
    return reader;
  }

  /** Number of buffered bytes after `offset`. */
  get pendingBytes(): number {
    return this.#buffer.length - this.#readBytes;
  }

  /** Buffers a copy of more input. */
  push(bytes: Uint8Array): void {
    if (this.#readBytes > 0) {
      const pending = this.#buffer.view(this.#readBytes);
      this.#buffer.clear();
      this.#buffer.raw(pending);
      this.#readBytes = 0;
    }
    this.#buffer.raw(bytes);
  }

  /**
   * Returns the next block, or undefined if more input is needed. Throws `CodecError` on a corrupt
   * block, and on every later call.
   */
  next(): Block | undefined {
    const bytes = this.#buffer.view(this.#readBytes);
    if (bytes.length < BLOCK_HEADER_SIZE_BYTES) return undefined;
    const view = new DataView(bytes.buffer, bytes.byteOffset, BLOCK_HEADER_SIZE_BYTES);
    if (!bytesEqual(bytes.subarray(0, MAGIC.length), MAGIC)) {
      throw this.#corruptionError("bad magic number");
    }
    const length = view.getUint32(18);
    if (length > BLOCK_PAYLOAD_SIZE_BYTES_MAX) {
      throw this.#corruptionError(`payload length of ${length} bytes exceeds the limit`);
    }
    const sizeBytes = BLOCK_HEADER_SIZE_BYTES + length;
    if (bytes.length < sizeBytes) return undefined;
    const payload = bytes.slice(BLOCK_HEADER_SIZE_BYTES, sizeBytes);
    if (computeChecksum(bytes, payload) !== view.getUint32(CHECKSUM_OFFSET)) {
      throw this.#corruptionError("checksum mismatch");
    }
    const [type, flags] = [bytes[4], bytes[5]];
    const sequence = view.getUint32(14);
    if (sequence !== this.sequence) {
      throw this.#corruptionError(`unexpected sequence number ${sequence}`);
    }
    if (!isBlockType(type) || flags !== 0) {
      throw this.#corruptionError(`written by a newer version (type ${type}, flags ${flags})`);
    }
    const [partition, run] = [view.getUint32(6), view.getUint32(10)];
    this.encoded = bytes.subarray(0, sizeBytes);
    this.#readBytes += sizeBytes;
    this.offset += sizeBytes;
    this.sequence++;
    return { type, partition, run, sequence, payload };
  }

  #corruptionError(what: string): CodecError {
    return new CodecError(`block ${this.sequence} at byte ${this.offset}: ${what}`);
  }
}
