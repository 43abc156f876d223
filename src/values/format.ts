// Byte layout and names of value files (docs/internals/formats/values.md). A file is a sequence of
// entries without a header:
//
//   checksum u32 | key length u8 | key | value in the layout of `store/value.ts`
//
// The checksum covers the entry's address and revision, which are stored only in the index. A
// misdirected write or read, or an older version of the same key, therefore fails the check.

import { crc32 } from "node:zlib";
import type { PartitionId, ReplicaId, Revision } from "../base/ids.ts";
import {
  type ColdValue,
  FILE_SPAN_BYTES,
  VALUE_HEADER_BYTES,
  type ValueAddress,
} from "../store/cold/value_log.ts";
import { ZSTD } from "../store/value.ts";

export const VALUES_FOLDER = "values";
export const KEY_BYTES_MAX = 255;

const CHECKSUM_BYTES = 4;
const PLAIN_PREFIX_BYTES = 5;
const ZSTD_PREFIX_BYTES = 13;
/** Bytes at the start of an entry that always suffice for `parseEntrySize`. */
export const ENTRY_PREFIX_BYTES_MAX = VALUE_HEADER_BYTES + KEY_BYTES_MAX + ZSTD_PREFIX_BYTES;

export function formatFolder(partition: PartitionId, replicaId: ReplicaId): string {
  return `${VALUES_FOLDER}/${partition}-${replicaId}`;
}

/** Parses the name of a replica's folder. Returns undefined for any other name. */
export function parseFolderName(name: string): [PartitionId, ReplicaId] | undefined {
  const match = /^(0|[1-9]\d*)-(0|[1-9]\d*)$/.exec(name);
  return match === null ? undefined : [Number(match[1]), Number(match[2])];
}

export function formatFilePath(folder: string, number: number): string {
  return `${folder}/${number}.val`;
}

/** Parses the name of a value file. Returns undefined for any other name. */
export function parseFileName(name: string): number | undefined {
  return /^[1-9]\d{0,8}\.val$/.test(name) ? parseInt(name) : undefined;
}

export function fileNumberAt(address: ValueAddress): number {
  return Math.floor(address / FILE_SPAN_BYTES);
}

export function entrySize(value: ColdValue): number {
  return VALUE_HEADER_BYTES + value.key.length + value.length;
}

const seed = new Uint8Array(16);
const seedView = new DataView(seed.buffer);

function computeChecksum(body: Uint8Array, address: ValueAddress, revision: Revision): number {
  seedView.setUint32(0, address >>> 0, true);
  seedView.setUint32(4, address / 2 ** 32, true);
  seedView.setUint32(8, revision >>> 0, true);
  seedView.setUint32(12, revision / 2 ** 32, true);
  return crc32(body, crc32(seed));
}

/** Writes an entry at offset `at`. The caller must ensure that it fits. */
export function writeEntry(
  into: Uint8Array,
  at: number,
  address: ValueAddress,
  key: Uint8Array,
  revision: Revision,
  value: Uint8Array,
): void {
  const valueAt = at + VALUE_HEADER_BYTES + key.length;
  into[at + CHECKSUM_BYTES] = key.length;
  into.set(key, at + VALUE_HEADER_BYTES);
  into.set(value, valueAt);
  const body = into.subarray(at + CHECKSUM_BYTES, valueAt + value.length);
  const checksum = computeChecksum(body, address, revision);
  for (let i = 0; i < CHECKSUM_BYTES; i++) into[at + i] = checksum >>> 8 * i;
}

/**
 * Returns a view of the value of the entry at offset `at`, or undefined unless the entry is
 * complete and has the expected key, address and revision (invariant: verified-values).
 */
export function verifyEntry(
  bytes: Uint8Array,
  at: number,
  expected: ColdValue,
): Uint8Array | undefined {
  const { key, address, revision } = expected;
  const keyAt = at + VALUE_HEADER_BYTES;
  const end = at + entrySize(expected);
  if (end > bytes.length || bytes[at + CHECKSUM_BYTES] !== key.length) return undefined;
  for (let i = 0; i < key.length; i++) {
    if (bytes[keyAt + i] !== key.charCodeAt(i)) return undefined;
  }
  const stored = (bytes[at] | bytes[at + 1] << 8 | bytes[at + 2] << 16 | bytes[at + 3] << 24) >>> 0;
  const computed = computeChecksum(bytes.subarray(at + CHECKSUM_BYTES, end), address, revision);
  return stored === computed ? bytes.subarray(keyAt + key.length, end) : undefined;
}

/** Returns the offset at which the key of the entry at `at` ends. */
export function parseKeyEnd(bytes: Uint8Array, at: number): number {
  return at + VALUE_HEADER_BYTES + bytes[at + CHECKSUM_BYTES];
}

/**
 * Returns the size that the entry at `at` claims, or undefined if `bytes` ends before its length
 * field. The size is unverified: a dead entry cannot be checked, because its revision is unknown.
 */
export function parseEntrySize(bytes: Uint8Array, at: number): number | undefined {
  if (at + VALUE_HEADER_BYTES > bytes.length) return undefined;
  const valueAt = parseKeyEnd(bytes, at);
  const dataAt = valueAt + (bytes[valueAt] === ZSTD ? ZSTD_PREFIX_BYTES : PLAIN_PREFIX_BYTES);
  if (dataAt > bytes.length) return undefined;
  let length = 0;
  for (let i = dataAt - 4; i < dataAt; i++) length = length * 256 + bytes[i];
  return dataAt + length - at;
}
