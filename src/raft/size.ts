// Entry size calculations for the byte limits of the Raft core.
//
// The "encoded size" is the size of an entry in etcd-raft's protobuf encoding, so that limits split
// batches at the same points as in etcd-raft. It is unrelated to Pontoon's disk and wire formats.

import type { Entry } from "./types.ts";

/** Returns the size of `value` as an unsigned LEB128 varint. */
function varintBytes(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  if (value < 0x200000) return 3;
  if (value < 0x10000000) return 4;
  let bytes = 5;
  for (let rest = Math.floor(value / 0x800000000); rest >= 1; rest /= 0x80) bytes++;
  return bytes;
}

/**
 * Returns the encoded size of an entry: the tagged type (2 bytes), term and index, plus the tag,
 * length and bytes of any data.
 */
export function entrySizeBytes(entry: Entry): number {
  const length = entry.data.length;
  const size = 4 + varintBytes(entry.term) + varintBytes(entry.index);
  return length === 0 ? size : size + 1 + varintBytes(length) + length;
}

/** Returns the total encoded size of the entries. */
export function entriesSizeBytes(entries: readonly Entry[]): number {
  let size = 0;
  for (let i = 0; i < entries.length; i++) size += entrySizeBytes(entries[i]);
  return size;
}

/** Returns the total size of the entries' data. A new leader's empty entry counts as 0. */
export function payloadSizeBytes(entries: readonly Entry[]): number {
  let size = 0;
  for (let i = 0; i < entries.length; i++) size += entries[i].data.length;
  return size;
}

/**
 * Returns the exclusive end of the longest prefix of `entries[start, end)` whose encoded size is at
 * most `maxBytes`. The first entry is always included, regardless of its size.
 */
export function limitedEnd(
  entries: readonly Entry[],
  start: number,
  end: number,
  maxBytes: number,
): number {
  if (maxBytes === Infinity || start >= end) return end;
  let size = entrySizeBytes(entries[start]);
  for (let i = start + 1; i < end; i++) {
    size += entrySizeBytes(entries[i]);
    if (size > maxBytes) return i;
  }
  return end;
}
