// Minimal, schema-less Protocol Buffers wire codec for KV Connect. It reads and writes varints and
// length-delimited fields, and skips fixed-width fields. See "Encoding" on protobuf.dev.

import { BytesWriter, CodecError } from "../base/codec.ts";
import { KV_CONNECT_SPARE_WRITERS_MAX } from "../base/limits.ts";

const VARINT = 0;
const FIXED64 = 1;
const LENGTH = 2;
const FIXED32 = 5;
/** Maximum length of a 64-bit varint, at 7 bits per byte. */
const VARINT_SIZE_BYTES_MAX = 10;
/** Longest varint (49 bits) that is decoded without `BigInt`. */
const VARINT_SIZE_BYTES_SHORT = 7;

/** A decoded field. */
export interface Field {
  readonly number: number;
  /** Contents of a length-delimited field, as a view into the message. */
  readonly bytes: Uint8Array | undefined;
  /** Value of a varint field, read as int64 and rounded above 2^53. */
  readonly varint: number | undefined;
}

/** Yields a message's fields in order, skipping fixed-width ones. Throws `CodecError`. */
export function* readFields(message: Uint8Array): Generator<Field> {
  let at = 0;
  const next = (): number => {
    if (at >= message.length) throw new CodecError("Cannot read message: it ends within a number");
    return message[at++];
  };
  const longVarint = (): number => {
    let value = 0n;
    for (let i = 0; i < VARINT_SIZE_BYTES_MAX; i++) {
      const byte = next();
      value |= BigInt(byte & 0x7f) << BigInt(7 * i);
      if (byte < 0x80) return Number(BigInt.asIntN(64, value));
    }
    throw new CodecError("Cannot read message: a number has more than 64 bits");
  };
  const varint = (): number => {
    const start = at;
    let value = 0;
    for (let i = 0, unit = 1; i < VARINT_SIZE_BYTES_SHORT; i++, unit *= 0x80) {
      const byte = next();
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) return value;
    }
    at = start;
    return longVarint();
  };
  const skip = (count: number): number => {
    if (count < 0 || count > message.length - at) {
      throw new CodecError("Cannot read message: it ends within a field");
    }
    at += count;
    return at - count;
  };
  while (at < message.length) {
    const tag = varint();
    const number = tag >>> 3;
    switch (tag & 7) {
      case VARINT:
        yield { number, varint: varint(), bytes: undefined };
        break;
      case LENGTH: {
        const start = skip(varint());
        yield { number, bytes: message.subarray(start, at), varint: undefined };
        break;
      }
      case FIXED64:
        skip(8);
        break;
      case FIXED32:
        skip(4);
        break;
      default:
        throw new CodecError(`Cannot read message: wire type ${tag & 7} of field ${number}`);
    }
  }
}

/** Returns the encoded size of a varint. */
function varintSize(value: number): number {
  let size = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) size++;
  return size;
}

/** Returns the encoded size of a length-delimited field whose number is below 16. */
export function fieldSize(length: number): number {
  return 1 + varintSize(length) + length;
}

/** Pool of reusable buffers. Allocating one costs as much as encoding a small message. */
const spareWriters: BytesWriter[] = [];

/** Builds a message. As in proto3, callers may omit fields that have their default value. */
export class MessageWriter {
  readonly #writer: BytesWriter;

  /** For a large message, pass `sizeBytes` and finish with {@linkcode MessageWriter.view}. */
  constructor(sizeBytes?: number) {
    this.#writer = sizeBytes === undefined
      ? spareWriters.pop() ?? new BytesWriter()
      : new BytesWriter(sizeBytes);
  }

  get length(): number {
    return this.#writer.length;
  }

  /** Writes a non-negative integer as a varint field. */
  number(field: number, value: number): this {
    this.#varint(field << 3 | VARINT);
    this.#varint(value);
    return this;
  }

  bytes(field: number, value: Uint8Array): this {
    this.head(field, value.length);
    this.#writer.raw(value);
    return this;
  }

  /** Writes a bytes field from a string with one character per byte. */
  latin1(field: number, value: string): this {
    this.head(field, value.length);
    this.#writer.latin1(value);
    return this;
  }

  /** Returns the message and recycles the buffer. The writer must not be used afterwards. */
  take(): Uint8Array<ArrayBuffer> {
    const message = this.#writer.take();
    if (spareWriters.length < KV_CONNECT_SPARE_WRITERS_MAX) spareWriters.push(this.#writer);
    return message;
  }

  /** Returns the message without copying it. The writer must not be used afterwards. */
  view(): Uint8Array<ArrayBuffer> {
    return this.#writer.view();
  }

  /** Writes the tag and length of a field whose `length` bytes follow. */
  head(field: number, length: number): this {
    this.#varint(field << 3 | LENGTH);
    this.#varint(length);
    return this;
  }

  #varint(value: number): void {
    let rest = value;
    while (rest >= 0x80) {
      this.#writer.u8(rest % 0x80 | 0x80);
      rest = Math.floor(rest / 0x80);
    }
    this.#writer.u8(rest);
  }
}
