// Encoding, validation and application of edits, which are splices of a large collection's item
// lists. Each edit applies to the result of the edits before it.
//
//   edit    list u8 | position, removed, inserted: 3 varints
//           | for each inserted item: varint length, item (`btree_leaf.ts`)
//   varint  7 bits per byte, least significant first; the high bit means that more bytes follow
//
// Position 0 inserts each item at its key's sorted position, and requires new, ascending keys.
// Position 1 appends. Any other position is a list index plus 2.

import { latin1FromBytes } from "../../base/bytes.ts";
import { BytesWriter } from "../../base/codec.ts";
import { EDIT_PIECE_SIZE_BYTES, LONG_LISTS_MAX } from "../../base/limits.ts";
import { CountedBTree } from "./counted_btree.ts";
import { compareBytes, type Item } from "./btree_leaf.ts";

/** Insert position that is resolved when the edit is applied. */
export type ResolvedPosition = "by-key" | "end";

const BY_KEY = -2;
const END = -1;

function writeNumber(writer: BytesWriter, value: number): void {
  while (value >= 128) {
    writer.u8(value % 128 | 128);
    value = Math.floor(value / 128);
  }
  writer.u8(value);
}

/** Writes an edit's header. The caller then writes `inserted` items with {@linkcode writeItem}. */
export function writeEdit(
  writer: BytesWriter,
  list: number,
  position: number | ResolvedPosition,
  removed: number,
  inserted: number,
): void {
  writer.u8(list);
  writeNumber(writer, (position === "by-key" ? BY_KEY : position === "end" ? END : position) + 2);
  writeNumber(writer, removed);
  writeNumber(writer, inserted);
}

export function writeItem(
  writer: BytesWriter,
  { bytes, at, end }: Pick<Item, "bytes" | "at" | "end">,
): void {
  writeNumber(writer, end - at);
  writer.range(bytes, at, end);
}

/** Allocation-free cursor over encoded edits and their items. */
export class EditCursor {
  readonly #bytes: Uint8Array;
  list = 0;
  place = 0;
  removed = 0;
  inserted = 0;
  /** Offsets of the current item and its key. */
  at = 0;
  end = 0;
  keyAt = 0;
  keyEnd = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get isByKey(): boolean {
    return this.place === BY_KEY;
  }

  /** Advances to the next edit, after all items of the current edit. Returns false at the end. */
  next(): boolean {
    const bytes = this.#bytes;
    if (this.end >= bytes.length) return false;
    this.list = bytes[this.end++];
    this.place = this.#number() - 2;
    this.removed = this.#number();
    this.inserted = this.#number();
    return true;
  }

  /**
   * Reads a varint. Returns NaN, which fails every later comparison, if it is truncated or too
   * long.
   */
  #number(): number {
    let value = 0;
    for (let scale = 1; scale < 2 ** 49 && this.end < this.#bytes.length; scale *= 128) {
      const byte = this.#bytes[this.end++];
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
    return NaN;
  }

  /** Advances to the next item. Returns false if the item is malformed. */
  nextItem(): boolean {
    const bytes = this.#bytes;
    const length = this.#number();
    const at = this.at = this.end;
    this.end += length;
    if (!(length > 0 && this.end <= bytes.length)) return false;
    if (bytes[at] < 255) {
      this.keyAt = at + 1;
      this.keyEnd = this.keyAt + bytes[at];
    } else {
      this.keyAt = at + 5;
      this.keyEnd = this.keyAt + bytes[at + 1] * 2 ** 24 +
        (bytes[at + 2] << 16 | bytes[at + 3] << 8 | bytes[at + 4]);
    }
    return this.keyEnd <= this.end;
  }
}

/** Item lists of a collection, indexed by list number. A missing list is empty. */
export type Lists = readonly (CountedBTree | undefined)[];

/**
 * Validates edits by tracking list sizes, without changing the lists (invariant:
 * items-change-in-apply).
 */
export class CountedLists {
  readonly #lists: Lists;
  /** Sizes of the lists that edits have touched. */
  readonly #sizes: number[] = [];

  constructor(lists: Lists) {
    this.#lists = lists;
  }

  /**
   * Returns whether `edits` can follow the edits taken so far. After false, the sizes are invalid.
   */
  take(edits: Uint8Array): boolean {
    const cursor = new EditCursor(edits);
    while (cursor.next()) {
      const { list, place, removed, inserted } = cursor;
      const size = this.#sizes[list] ?? this.#lists[list]?.size ?? 0;
      const fits = place < 0
        ? removed === 0 && (place === END || this.#sizes[list] === undefined)
        : place + removed <= size;
      if (!fits || list >= LONG_LISTS_MAX || !(inserted >= 0)) return false;
      let [lastAt, lastEnd] = [0, 0];
      for (let i = 0; i < inserted; i++) {
        if (!cursor.nextItem()) return false;
        if (place !== BY_KEY) continue;
        const { keyAt, keyEnd } = cursor;
        if (i > 0 && compareBytes(edits, lastAt, lastEnd, edits, keyAt, keyEnd) >= 0) return false;
        this.#lists[list]?.find(edits, keyAt, keyEnd);
        if (this.#lists[list]?.found) return false;
        [lastAt, lastEnd] = [keyAt, keyEnd];
      }
      this.#sizes[list] = size - removed + inserted;
    }
    return true;
  }
}

/** Collects the edits that undo a call of {@linkcode applyEdits}. */
export class UndoLog {
  readonly #writer = new BytesWriter();
  #undo = "";

  /**
   * Records the inverse of replacing `removed` items at `position` with `inserted` items. Call it
   * before the change.
   */
  note(
    number: number,
    list: CountedBTree,
    position: number,
    removed: number,
    inserted: number,
  ): void {
    const writer = this.#writer;
    writeEdit(writer, number, position, inserted, removed);
    if (removed > 0) {
      list.walk(position, (item, at) => {
        writeItem(writer, item);
        return at + 1 < position + removed;
      });
    }
    this.#undo = latin1FromBytes(writer.view()) + this.#undo;
    writer.clear();
  }

  /** Returns the undo edits as a latin1 string, and clears the log. */
  take(): string {
    const undo = this.#undo;
    this.#undo = "";
    return undo;
  }
}

/** Applies edits that {@linkcode CountedLists} has validated. `listOf` returns a writable list. */
export function applyEdits(
  edits: Uint8Array,
  listOf: (number: number) => CountedBTree,
  undo?: UndoLog,
): void {
  const cursor = new EditCursor(edits);
  while (cursor.next()) {
    const list = listOf(cursor.list);
    let position = cursor.place === END ? list.size : cursor.place;
    if (position !== BY_KEY) {
      undo?.note(cursor.list, list, position, cursor.removed, cursor.inserted);
    }
    if (cursor.removed === 1 && cursor.inserted === 1) {
      cursor.nextItem();
      list.replace(position, edits, cursor.at, cursor.end);
      continue;
    }
    list.remove(position, cursor.removed);
    for (let i = 0; i < cursor.inserted; i++) {
      cursor.nextItem();
      if (cursor.place === BY_KEY) {
        position = list.find(edits, cursor.keyAt, cursor.keyEnd);
        undo?.note(cursor.list, list, position, 0, 1);
      }
      list.insert(position++, edits, cursor.at, cursor.end);
    }
  }
}

/** Consecutive edits, and their number plus the number of items that they insert. */
export interface EditsPiece {
  readonly edits: Uint8Array;
  readonly changeCount: number;
}

/**
 * Splits `edits` between two edits, each time `countMin` changes are reached. Malformed edits end
 * up in the last piece.
 */
export function* splitEdits(edits: Uint8Array, countMin: number): Generator<EditsPiece> {
  const cursor = new EditCursor(edits);
  let start = 0;
  let changeCount = 0;
  while (cursor.next()) {
    let left = cursor.inserted;
    while (left > 0 && cursor.nextItem()) left--;
    if (left !== 0) break;
    if ((changeCount += 1 + cursor.inserted) < countMin) continue;
    yield { edits: edits.subarray(start, cursor.end), changeCount };
    start = cursor.end;
    changeCount = 0;
  }
  if (start < edits.length) yield { edits: edits.subarray(start), changeCount };
}

/** Builds the lists of a new collection from `edits`. */
export function buildLists(edits: Uint8Array): Lists {
  const lists: CountedBTree[] = [];
  applyEdits(edits, (number) => lists[number] ??= new CountedBTree());
  return lists;
}

/** Returns whether `edits` inserts any item. */
export function insertsItems(edits: Uint8Array): boolean {
  const cursor = new EditCursor(edits);
  while (cursor.next()) if (cursor.inserted > 0) return true;
  return false;
}

/** Returns whether `edits` inserts by key, which no other edit of the same list may precede. */
export function insertsByKey(edits: Uint8Array): boolean {
  const cursor = new EditCursor(edits);
  while (cursor.next()) {
    if (cursor.place === BY_KEY) return true;
    for (let i = 0; i < cursor.inserted; i++) if (!cursor.nextItem()) return false;
  }
  return false;
}

/**
 * Yields chunks of append edits that recreate `lists`. Chunk boundaries depend only on the items,
 * never on the leaves, which differ between replicas (invariant: canonical-item-chunks).
 */
export function* encodeItemChunks(lists: Lists): Generator<Uint8Array<ArrayBuffer>> {
  const items = new BytesWriter();
  const edits = new BytesWriter();
  for (let number = 0; number < lists.length; number++) {
    const list = lists[number];
    for (let position = 0; list !== undefined && position < list.size;) {
      const from = position;
      list.walk(from, (item) => {
        writeItem(items, item);
        position++;
        return items.length < EDIT_PIECE_SIZE_BYTES;
      });
      writeEdit(edits, number, "end", 0, position - from);
      yield edits.raw(items.view()).take();
      items.clear();
    }
  }
}
