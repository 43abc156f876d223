// Protobuf codec for KV Connect requests and responses, following the `datapath` schema of protocol
// versions 2 and 3. All decoders throw `CodecError` on malformed input.

import { latin1FromBytes } from "../base/bytes.ts";
import { CodecError } from "../base/codec.ts";
import { RESPONSE_CHUNK_SIZE_BYTES } from "../base/limits.ts";
import { type Field, fieldSize, MessageWriter, readFields } from "./protobuf.ts";

/** Value encodings, numbered as in the schema. */
export const Encoding = { V8: 1, U64: 2, Bytes: 3 } as const;
export type Encoding = typeof Encoding[keyof typeof Encoding];

export const MutationType = { Set: 1, Delete: 2, Sum: 3, Max: 4, Min: 5, SetStamped: 9 } as const;

/** A key range. Keys are strings with one character per byte, as in the store. */
export interface ReadRange {
  readonly start: string;
  readonly end: string;
  readonly limit: number;
  readonly reverse: boolean;
}

export interface Check {
  readonly key: string;
  /** Expected 10-byte versionstamp, or empty if the key must be absent. */
  readonly versionstamp: Uint8Array;
}

export interface Mutation {
  readonly type: number;
  readonly key: string;
  readonly data: Uint8Array;
  readonly encoding: number;
  /** Expiry time by the client's clock, or 0 for none. */
  readonly expiresAtMs: number;
}

export interface AtomicWrite {
  readonly checks: readonly Check[];
  readonly mutations: readonly Mutation[];
  readonly enqueueCount: number;
}

export interface KvEntry {
  readonly key: string;
  readonly valueLength: number;
  /** Returns the value as bytes or as one character per byte. It is called only during encoding. */
  value(): Uint8Array | string;
  readonly encoding: Encoding;
  readonly versionstamp: Uint8Array;
}

/** Number of items at which decoding stops, because the request exceeds a limit anyway. */
const DECODED_ITEMS_MAX = 2000;

const SUCCESS = 1;
const CHECK_FAILURE = 2;
const NO_BYTES = new Uint8Array();

function requireBytes(field: Field): Uint8Array {
  if (field.bytes === undefined) {
    throw new CodecError(`Cannot read message: field ${field.number} is not length-delimited`);
  }
  return field.bytes;
}

function requireVarint(field: Field): number {
  if (field.varint === undefined) {
    throw new CodecError(`Cannot read message: field ${field.number} is not a varint`);
  }
  return field.varint;
}

/** Decodes the ranges of a `snapshot_read` request. */
export function readSnapshotRead(message: Uint8Array): ReadRange[] {
  const ranges: ReadRange[] = [];
  for (const field of readFields(message)) {
    if (field.number !== 1) continue;
    const range = { start: "", end: "", limit: 0, reverse: false };
    for (const part of readFields(requireBytes(field))) {
      if (part.number === 1) range.start = latin1FromBytes(requireBytes(part));
      else if (part.number === 2) range.end = latin1FromBytes(requireBytes(part));
      else if (part.number === 3) range.limit = requireVarint(part);
      else if (part.number === 4) range.reverse = requireVarint(part) !== 0;
    }
    if (ranges.push(range) === DECODED_ITEMS_MAX) break;
  }
  return ranges;
}

export function readAtomicWrite(message: Uint8Array): AtomicWrite {
  const checks: Check[] = [];
  const mutations: Mutation[] = [];
  let enqueueCount = 0;
  for (const field of readFields(message)) {
    if (field.number === 1) checks.push(readCheck(requireBytes(field)));
    else if (field.number === 2) mutations.push(readMutation(requireBytes(field)));
    else if (field.number === 3) enqueueCount++;
    if (checks.length + mutations.length === DECODED_ITEMS_MAX) break;
  }
  return { checks, mutations, enqueueCount };
}

function readCheck(message: Uint8Array): Check {
  let key = "";
  let versionstamp = NO_BYTES;
  for (const part of readFields(message)) {
    if (part.number === 1) key = latin1FromBytes(requireBytes(part));
    else if (part.number === 2) versionstamp = requireBytes(part) as Uint8Array<ArrayBuffer>;
  }
  return { key, versionstamp };
}

function readMutation(message: Uint8Array): Mutation {
  const mutation = { type: 0, key: "", data: NO_BYTES as Uint8Array, encoding: 0, expiresAtMs: 0 };
  for (const part of readFields(message)) {
    if (part.number === 1) mutation.key = latin1FromBytes(requireBytes(part));
    else if (part.number === 3) mutation.type = requireVarint(part);
    else if (part.number === 4) mutation.expiresAtMs = requireVarint(part);
    else if (part.number === 2) {
      for (const value of readFields(requireBytes(part))) {
        if (value.number === 1) mutation.data = requireBytes(value);
        else if (value.number === 2) mutation.encoding = requireVarint(value);
      }
    }
  }
  return mutation;
}

export function readWatch(message: Uint8Array): string[] {
  const keys: string[] = [];
  for (const field of readFields(message)) {
    if (field.number !== 1) continue;
    let key = "";
    for (const part of readFields(requireBytes(field))) {
      if (part.number === 1) key = latin1FromBytes(requireBytes(part));
    }
    if (keys.push(key) === DECODED_ITEMS_MAX) break;
  }
  return keys;
}

/** Returns an entry's encoded size. Its `encoding` field takes two bytes. */
function entrySize({ key, valueLength, versionstamp }: KvEntry): number {
  return fieldSize(key.length) + fieldSize(valueLength) + 2 + fieldSize(versionstamp.length);
}

/** Appends an entry as field `field`. */
function writeEntry(writer: MessageWriter, field: number, entry: KvEntry): void {
  writer.head(field, entrySize(entry)).latin1(1, entry.key);
  const value = entry.value();
  if (typeof value === "string") writer.latin1(2, value);
  else writer.bytes(2, value);
  writer.number(3, entry.encoding).bytes(4, entry.versionstamp);
}

/**
 * Encodes a `snapshot_read` response in chunks, copying each value once. The last chunk is the
 * return value, so a small response yields nothing.
 */
export function* snapshotReadOutput(
  ranges: readonly (readonly KvEntry[])[],
  isEventual = false,
): Generator<Uint8Array<ArrayBuffer>, Uint8Array<ArrayBuffer>> {
  let writer = new MessageWriter();
  for (const entries of ranges) {
    writer.head(1, entries.reduce((sum, entry) => sum + fieldSize(entrySize(entry)), 0));
    for (const entry of entries) {
      if (writer.length + entry.valueLength > RESPONSE_CHUNK_SIZE_BYTES) {
        yield writer.view();
        writer = new MessageWriter(RESPONSE_CHUNK_SIZE_BYTES);
      }
      writeEntry(writer, 1, entry);
    }
  }
  return writer.number(4, isEventual ? 0 : 1).number(8, SUCCESS).take();
}

export function atomicWriteOutput(versionstamp: Uint8Array): Uint8Array<ArrayBuffer> {
  return new MessageWriter().number(1, SUCCESS).bytes(2, versionstamp).take();
}

export function checkFailureOutput(): Uint8Array<ArrayBuffer> {
  return new MessageWriter().number(1, CHECK_FAILURE).take();
}

/**
 * Encodes a watch frame: a little-endian u32 length and a message. Every key is marked as changed,
 * because Deno's client treats an unmarked key as deleted.
 */
export function watchFrame(entries: readonly (KvEntry | undefined)[]): Uint8Array<ArrayBuffer> {
  const output = new MessageWriter().number(1, SUCCESS);
  for (const entry of entries) {
    const key = new MessageWriter().number(1, 1);
    if (entry !== undefined) writeEntry(key, 2, entry);
    output.bytes(2, key.take());
  }
  const message = output.take();
  const frame = new Uint8Array(4 + message.length);
  new DataView(frame.buffer).setUint32(0, message.length, true);
  frame.set(message, 4);
  return frame;
}

/** Keep-alive frame with an empty message. */
export const KEEP_ALIVE_FRAME: Uint8Array<ArrayBuffer> = new Uint8Array(4);
