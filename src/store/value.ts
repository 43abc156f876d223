// Representations and binary layout of stored values: plain bytes, a zstd frame, or the marker of a
// large collection.
//
// Only the node that proposes a write compresses it. Replicas never recompress, so equal logs
// produce equal bytes (invariant: compression-is-transparent).
//
//   plain   u8 0 | length u32 | bytes
//   zstd    u8 1 | plain length u32 | plain CRC-32 u32 | length u32 | frame
//   marker  u8 2 | length u32 | bytes

import { crc32, zstdDecompressSync } from "node:zlib";
import { assert } from "../base/assert.ts";
import { assertAttached, bytesFromLatin1, latin1FromBytes, writeLatin1 } from "../base/bytes.ts";
import { type BytesReader, type BytesWriter, CodecError } from "../base/codec.ts";
import { VALUE_SIZE_BYTES_MAX_HARD } from "../base/limits.ts";

export const PLAIN = 0;
export const ZSTD = 1;
const LONG = 2;

/** Metadata that is stored with a compressed value. */
interface PlainFacts {
  readonly plainLength: number;
  /** CRC-32 of the uncompressed bytes. */
  readonly plainChecksum: number;
}

/** Compressed value as the state returns it. */
export interface CompressedValue extends PlainFacts {
  /** One zstd frame, as a latin1 string. */
  readonly zstd: string;
}

/** Inline value: plain bytes as a latin1 string, or a compressed value. */
export type InlineValue = string | CompressedValue;

/** Marker for a large collection, whose items are stored outside the record (`collections/`). */
export interface CollectionMarker {
  /**
   * Description of the change in a watch event (`collections/change.ts`). It is empty in a live
   * record.
   */
  readonly long: string;
}

/**
 * Value of a record. The collection marker is a separate variant, so that the compiler finds every
 * reader: its bytes must never be used as a value.
 */
export type StoredValue = InlineValue | CollectionMarker;

/** Marker in the live record of a large collection. */
export const COLLECTION_MARKER: CollectionMarker = { long: "" };

/** Returns `value`, and asserts that it is not a collection marker. */
export function expectInlineValue(value: StoredValue): InlineValue {
  assert(!isCollectionMarker(value), "a collection marker must not be read as an inline value");
  return value;
}

/** Returns whether `value` is the marker of a large collection. */
export function isCollectionMarker(value: unknown): value is CollectionMarker {
  return typeof value === "object" && value !== null && "long" in value;
}

/** Compressed value in a command. */
export interface CompressedBytes extends PlainFacts {
  /** One zstd frame. */
  readonly zstd: Uint8Array;
}

/** Value in a command. */
export type CommandValue = Uint8Array | CompressedBytes;

/** Returns the size of the value's stored payload, which may be compressed. */
export function storedLength(value: StoredValue | CommandValue): number {
  if (typeof value === "string" || value instanceof Uint8Array) return value.length;
  return isCollectionMarker(value) ? value.long.length : value.zstd.length;
}

function bytesOf(value: StoredValue): string {
  return typeof value === "string" ? value : isCollectionMarker(value) ? value.long : value.zstd;
}

/**
 * Returns the uncompressed size of a value. For a large collection it is the size of the marker.
 */
export function plainLength(value: StoredValue): number {
  return typeof value === "string" || isCollectionMarker(value)
    ? bytesOf(value).length
    : value.plainLength;
}

/** Returns the uncompressed size of a command's value. */
export function commandValueLength(value: CommandValue): number {
  if (!(value instanceof Uint8Array)) return value.plainLength;
  assertAttached(value);
  return value.length;
}

export function toStoredValue(value: CommandValue): InlineValue {
  if (value instanceof Uint8Array) return latin1FromBytes(value);
  const { zstd, plainLength, plainChecksum } = value;
  return { zstd: latin1FromBytes(zstd), plainLength, plainChecksum };
}

/** Returns the zstd frame as bytes. */
export function compressedBytes({ zstd }: CompressedValue): Uint8Array<ArrayBuffer> {
  return bytesFromLatin1(zstd);
}

/** Smallest output buffer that `node:zlib` accepts. */
const ZSTD_CHUNK_BYTES_MIN = 64;

/** Decompresses a value, and asserts that its length and checksum match. */
export function plainBytes({ zstd, plainLength, plainChecksum }: CompressedBytes): Uint8Array {
  // `maxOutputLength` must be positive, which holds because an empty value is never compressed.
  // One chunk with room to spare saves a copy of the whole value.
  const chunkSize = plainLength + ZSTD_CHUNK_BYTES_MIN;
  const plain = zstdDecompressSync(zstd, { maxOutputLength: plainLength, chunkSize });
  assert(
    plain.length === plainLength && crc32(plain) === plainChecksum,
    "a decompressed value must match its length and checksum",
  );
  return plain;
}

/** Returns the uncompressed value as a latin1 string. */
export function plainValue(value: InlineValue): string {
  if (typeof value === "string") return value;
  return latin1FromBytes(plainBytes({ ...value, zstd: bytesFromLatin1(value.zstd) }));
}

export function writeStoredValue(writer: BytesWriter, value: StoredValue): void {
  if (typeof value === "string") writer.u8(PLAIN);
  else if (isCollectionMarker(value)) writer.u8(LONG);
  else writer.u8(ZSTD).u32(value.plainLength).u32(value.plainChecksum);
  const bytes = bytesOf(value);
  writer.u32(bytes.length).latin1(bytes);
}

export function writeCommandValue(writer: BytesWriter, value: CommandValue): void {
  assertAttached(value instanceof Uint8Array ? value : value.zstd);
  if (value instanceof Uint8Array) writer.u8(PLAIN).u32(value.length).raw(value);
  else {
    writer.u8(ZSTD).u32(value.plainLength).u32(value.plainChecksum);
    writer.u32(value.zstd.length).raw(value.zstd);
  }
}

/** Writes the part of a value that the state hash covers. See `hashedLengthAt`. */
export function writeHashedValue(writer: BytesWriter, value: CommandValue): void {
  if (value instanceof Uint8Array) writeCommandValue(writer, value);
  else writer.u8(ZSTD).u32(value.plainLength).u32(value.plainChecksum);
}

function checkCodec(codec: number): void {
  if (codec !== ZSTD) {
    throw new CodecError(`Cannot read value: unknown codec ${codec}`);
  }
}

function checkPlainLength(plainLength: number): void {
  if (plainLength === 0 || plainLength > VALUE_SIZE_BYTES_MAX_HARD) {
    throw new CodecError(`Cannot read a compressed value of ${plainLength} bytes`);
  }
}

/** Reads a compressed value's metadata. Returns undefined for the plain codec. */
function readFacts(reader: BytesReader, codec: number): PlainFacts | undefined {
  if (codec === PLAIN) return undefined;
  checkCodec(codec);
  const facts = { plainLength: reader.u32(), plainChecksum: reader.u32() };
  checkPlainLength(facts.plainLength);
  return facts;
}

/** Decodes a value of any codec into strings. Throws `CodecError` on malformed input. */
export function readStoredValue(reader: BytesReader): StoredValue {
  const codec = reader.u8();
  if (codec === LONG) return { long: reader.latin1(reader.u32()) };
  const facts = readFacts(reader, codec);
  const bytes = reader.latin1(reader.u32());
  return facts === undefined ? bytes : { zstd: bytes, ...facts };
}

/** Decodes a command's value as a view of the input. Throws `CodecError` on malformed input. */
export function readCommandValue(reader: BytesReader): CommandValue {
  return valueBytes(reader, reader.u8());
}

function valueBytes(reader: BytesReader, codec: number): CommandValue {
  const facts = readFacts(reader, codec);
  const bytes = reader.raw(reader.u32());
  return facts === undefined ? bytes : { zstd: bytes, ...facts };
}

/** Works like {@linkcode readCommandValue}, but also accepts a collection marker. */
export function readStoredBytes(reader: BytesReader): CommandValue | CollectionMarker {
  const codec = reader.u8();
  return codec === LONG ? { long: reader.latin1(reader.u32()) } : valueBytes(reader, codec);
}

/** Returns a deep copy of the value, so that the caller may reuse its buffer. */
export function copiedValue(
  value: CommandValue | CollectionMarker,
): CommandValue | CollectionMarker {
  if (isCollectionMarker(value)) return value;
  return value instanceof Uint8Array ? value.slice() : { ...value, zstd: value.zstd.slice() };
}

// -------------------------------------------------------------------------------- in-place access

function setU32(into: Uint8Array, at: number, value: number): void {
  into[at] = value >>> 24;
  into[at + 1] = value >>> 16;
  into[at + 2] = value >>> 8;
  into[at + 3] = value;
}

/** Returns the size of the codec byte and the lengths that precede a value's payload. */
export function valueHeadLength(isCompressed: boolean): number {
  return isCompressed ? 13 : 5;
}

/** Returns the encoded size of a value, including its codec byte and lengths. */
export function encodedValueLength(value: CommandValue | StoredValue): number {
  if (typeof value === "string" || value instanceof Uint8Array) return 5 + value.length;
  return isCollectionMarker(value) ? 5 + value.long.length : 13 + value.zstd.length;
}

/** Encodes a value at offset `at`. The caller must ensure that it fits. */
export function writeEncodedValue(
  into: Uint8Array,
  at: number,
  value: CommandValue | StoredValue,
): void {
  let bytes: Uint8Array | string;
  if (typeof value === "string" || value instanceof Uint8Array) {
    into[at] = PLAIN;
    bytes = value;
    at += 1;
  } else if (isCollectionMarker(value)) {
    into[at] = LONG;
    bytes = value.long;
    at += 1;
  } else {
    into[at] = ZSTD;
    setU32(into, at + 1, value.plainLength);
    setU32(into, at + 5, value.plainChecksum);
    bytes = value.zstd;
    at += 9;
  }
  setU32(into, at, bytes.length);
  if (typeof bytes === "string") return writeLatin1(into, at + 4, bytes);
  assertAttached(bytes);
  into.set(bytes, at + 4);
}

function u32At(bytes: Uint8Array, at: number): number {
  return (bytes[at] << 24 | bytes[at + 1] << 16 | bytes[at + 2] << 8 | bytes[at + 3]) >>> 0;
}

/**
 * Returns the encoded size of the value at `at`. Throws `CodecError` if it is malformed or cut off.
 */
export function encodedLengthAt(bytes: Uint8Array, at: number): number {
  const isPlain = bytes[at] === PLAIN || bytes[at] === LONG;
  if (!isPlain && at < bytes.length) checkCodec(bytes[at]);
  const head = isPlain ? 5 : 13;
  if (at + head <= bytes.length) {
    if (!isPlain) checkPlainLength(u32At(bytes, at + 1));
    const length = head + u32At(bytes, at + head - 4);
    if (at + length <= bytes.length) return length;
  }
  throw new CodecError(`Cannot read the value at ${at}: only ${bytes.length - at} bytes are left`);
}

/** Returns how many bytes of the value at `at` the state hash covers. It omits a zstd frame. */
export function hashedLengthAt(bytes: Uint8Array, at: number): number {
  return bytes[at] === ZSTD ? 9 : encodedLengthAt(bytes, at);
}

/** Returns whether the value at `at` is a collection marker. */
export function isCollectionMarkerAt(bytes: Uint8Array, at: number): boolean {
  return bytes[at] === LONG;
}
