// Leaves of the counted B+ tree (`counted_btree.ts`), which are slotted pages of items.
//
//   item   key length u8, or 255 and u32 | key | value
//
// A table of u16 offsets in list order grows from the front of the page. The items grow from the
// back in insertion order, each after its u16 length. An oversized item has a dedicated leaf.

import { copyRange, NO_BYTES } from "../../base/bytes.ts";
import { COLLECTION_LEAF_SIZE_BYTES, COLLECTION_LEAF_STEP_BYTES } from "../../base/limits.ts";

/** Size of an item's offset and length fields. */
export const ITEM_OVERHEAD_BYTES = 4;

/** A page of packed items or, if `isWhole`, a single oversized item that fills `bytes`. */
export class Leaf {
  readonly generation: number;
  readonly isWhole: boolean;
  bytes: Uint8Array;
  count = 0;
  /** Offset of the most recently inserted item, where the free space ends. */
  low: number;
  /** Size of the items in the offset table, including their length fields. */
  liveBytes = 0;

  constructor(generation: number, bytes: Uint8Array, isWhole = false) {
    this.generation = generation;
    this.bytes = bytes;
    this.isWhole = isWhole;
    this.low = bytes.length;
    if (isWhole) this.count = 1;
  }
}

/** Reference to a stored item. It is valid until its list changes or its fork is released. */
export class Item {
  bytes: Uint8Array = NO_BYTES;
  /** Start and end offsets of the item. */
  at = 0;
  end = 0;

  get keyAt(): number {
    return this.at + (this.bytes[this.at] < 255 ? 1 : 5);
  }

  /** Offset of the value, which directly follows the key. */
  get valueAt(): number {
    return this.keyAt + keyLengthAt(this.bytes, this.at);
  }
}

export function keyLengthAt(bytes: Uint8Array, at: number): number {
  if (bytes[at] < 255) return bytes[at];
  return (bytes[at + 1] << 24 | bytes[at + 2] << 16 | bytes[at + 3] << 8 | bytes[at + 4]) >>> 0;
}

export function compareBytes(
  a: Uint8Array,
  aAt: number,
  aEnd: number,
  b: Uint8Array,
  bAt: number,
  bEnd: number,
): number {
  const shared = Math.min(aEnd - aAt, bEnd - bAt);
  for (let i = 0; i < shared; i++) {
    const order = a[aAt + i] - b[bAt + i];
    if (order !== 0) return order;
  }
  return aEnd - aAt - (bEnd - bAt);
}

export function point({ bytes, isWhole }: Leaf, i: number, into: Item): Item {
  into.bytes = bytes;
  if (isWhole) {
    into.at = 0;
    into.end = bytes.length;
  } else {
    const at = bytes[2 * i] << 8 | bytes[2 * i + 1];
    into.at = at + 2;
    into.end = at + 2 + (bytes[at] << 8 | bytes[at + 1]);
  }
  return into;
}

const item = new Item();

/**
 * Returns the page size for a leaf with `bytes` of content after a split, with some space to grow.
 */
export function pageSizeFor(bytes: number): number {
  return Math.min(
    COLLECTION_LEAF_SIZE_BYTES,
    Math.ceil(bytes / COLLECTION_LEAF_STEP_BYTES + 0.1) * COLLECTION_LEAF_STEP_BYTES,
  );
}

export function setOffset(bytes: Uint8Array, i: number, at: number): void {
  bytes[2 * i] = at >>> 8;
  bytes[2 * i + 1] = at;
}

/** Returns the shortest prefix of the key of `first` that separates it from the key of `last`. */
export function fenceBetween(last: Item, first: Item): Uint8Array {
  const [a, b] = [last.keyAt, first.keyAt];
  const end = Math.min(last.valueAt - a, first.valueAt - b);
  let shared = 0;
  while (shared < end && last.bytes[a + shared] === first.bytes[b + shared]) shared++;
  return first.bytes.slice(b, Math.min(first.valueAt, b + shared + 1));
}

/** Appends the items [from, to) of `page` to a leaf, which must have space for them. */
export function append(leaf: Leaf, page: Uint8Array, from: number, to: number): void {
  const { bytes } = leaf;
  for (let i = from; i < to; i++) {
    const at = page[2 * i] << 8 | page[2 * i + 1];
    const length = 2 + (page[at] << 8 | page[at + 1]);
    leaf.low -= length;
    leaf.liveBytes += length;
    copyRange(page, at, at + length, bytes, leaf.low);
    setOffset(bytes, leaf.count++, leaf.low);
  }
}

/** Returns the index that splits a leaf's bytes in half, with at least one item on each side. */
export function findSplitIndex(leaf: Leaf): number {
  let bytes = 0;
  let i = 0;
  while (i < leaf.count - 1 && bytes < leaf.liveBytes / 2) {
    const { at, end } = point(leaf, i++, item);
    bytes += end - at + 2;
  }
  return i;
}
