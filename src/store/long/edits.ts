// What a transaction does to the lists of a long value: replaces items by others. Owns the layout. Each edit finds the lists
// as the ones before it left them.
//
//   edit    list u8 | place, removed, inserted: 3 numbers | inserted times: length, a number; item (leaf.ts)
//   number  7 bits a byte, the lowest first; the upper bit says that more follow
//
// Place 0 is that of each item's key: the keys ascend, and are new. Place 1 is the end. Others count from 2.

import { latin1FromBytes } from "../../base/bytes.ts";
import { BytesWriter } from "../../base/codec.ts";
import { LONG_LISTS_MAX } from "../../base/limits.ts";
import { ItemList } from "./item_list.ts";
import { compareBytes, type Item } from "./leaf.ts";

/** Where items go that find their places when the edit is made. */
export type SoughtPlace = "by-key" | "end";

const BY_KEY = -2;
const END = -1;

function writeNumber(writer: BytesWriter, value: number): void {
  while (value >= 128) {
    writer.u8(value % 128 | 128);
    value = Math.floor(value / 128);
  }
  writer.u8(value);
}

/** Begins an edit: `inserted` items follow, written by {@linkcode writeItem}. */
export function writeEdit(
  writer: BytesWriter,
  list: number,
  place: number | SoughtPlace,
  removed: number,
  inserted: number,
): void {
  writer.u8(list);
  writeNumber(writer, (place === "by-key" ? BY_KEY : place === "end" ? END : place) + 2);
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

/** Steps through edits and their items; makes nothing. */
class EditCursor {
  readonly #bytes: Uint8Array;
  list = 0;
  place = 0;
  removed = 0;
  inserted = 0;
  /** The item, and its key. */
  at = 0;
  end = 0;
  keyAt = 0;
  keyEnd = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Whether another edit follows, once all items of this one were seen. */
  next(): boolean {
    const bytes = this.#bytes;
    if (this.end >= bytes.length) return false;
    this.list = bytes[this.end++];
    this.place = this.#number() - 2;
    this.removed = this.#number();
    this.inserted = this.#number();
    return true;
  }

  /** NaN, with which every comparison is false, if none stands there whole. */
  #number(): number {
    let value = 0;
    for (let scale = 1; scale < 2 ** 49 && this.end < this.#bytes.length; scale *= 128) {
      const byte = this.#bytes[this.end++];
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
    return NaN;
  }

  /** False if what stands there is none. */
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

/** Lists by their numbers; one that is not there is empty. */
export type Lists = readonly (ItemList | undefined)[];

/** What a transaction that is being tried would make of lists: it only counts, and the lists stay as they are. */
export class CountedLists {
  readonly #lists: Lists;
  /** Of those that an edit names. */
  readonly #sizes: number[] = [];

  constructor(lists: Lists) {
    this.#lists = lists;
  }

  /** Whether the edits can be made after all that were taken before. After a false one the counts are worth nothing. */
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

/** Collects the edits that undo a call of {@linkcode makeEdits}. */
export class UndoLog {
  readonly #writer = new BytesWriter();
  #undo = "";

  /** Notes that `removed` items of `list`, from `place` on, are about to give way to `inserted`. */
  note(number: number, list: ItemList, place: number, removed: number, inserted: number): void {
    const writer = this.#writer;
    writeEdit(writer, number, place, inserted, removed);
    if (removed > 0) {
      list.walk(place, (item, at) => {
        writeItem(writer, item);
        return at + 1 < place + removed;
      });
    }
    this.#undo = latin1FromBytes(writer.view()) + this.#undo;
    writer.clear();
  }

  /** Returns the edits, one character per byte, and starts a new log. */
  take(): string {
    const undo = this.#undo;
    this.#undo = "";
    return undo;
  }
}

/** Makes edits that {@linkcode CountedLists} has found possible. `listOf` gives a list that may be changed. */
export function makeEdits(
  edits: Uint8Array,
  listOf: (number: number) => ItemList,
  undo?: UndoLog,
): void {
  const cursor = new EditCursor(edits);
  while (cursor.next()) {
    const list = listOf(cursor.list);
    let place = cursor.place === END ? list.size : cursor.place;
    if (place !== BY_KEY) undo?.note(cursor.list, list, place, cursor.removed, cursor.inserted);
    if (cursor.removed === 1 && cursor.inserted === 1) {
      cursor.nextItem();
      list.replace(place, edits, cursor.at, cursor.end);
      continue;
    }
    list.remove(place, cursor.removed);
    for (let i = 0; i < cursor.inserted; i++) {
      cursor.nextItem();
      if (cursor.place === BY_KEY) {
        place = list.find(edits, cursor.keyAt, cursor.keyEnd);
        undo?.note(cursor.list, list, place, 0, 1);
      }
      list.insert(place++, edits, cursor.at, cursor.end);
    }
  }
}

/** The lists of a new long value. */
export function listsMadeBy(edits: Uint8Array): Lists {
  const lists: ItemList[] = [];
  makeEdits(edits, (number) => lists[number] ??= new ItemList());
  return lists;
}

/** Whether edits insert anything. */
export function insertsItems(edits: Uint8Array): boolean {
  const cursor = new EditCursor(edits);
  while (cursor.next()) if (cursor.inserted > 0) return true;
  return false;
}

/** A piece ends with the item that brings its items to this size. Part of the formats of images and backups. */
const PIECE_SIZE_BYTES = 32 * 1024;

/** Pieces of lists: edits that make them anew. They depend on the items alone, not on leaves (RULES 73). */
export function* piecesOf(lists: Lists): Generator<Uint8Array<ArrayBuffer>> {
  const items = new BytesWriter();
  const edits = new BytesWriter();
  for (let number = 0; number < lists.length; number++) {
    const list = lists[number];
    for (let place = 0; list !== undefined && place < list.size;) {
      const from = place;
      list.walk(from, (item) => {
        writeItem(items, item);
        place++;
        return items.length < PIECE_SIZE_BYTES;
      });
      writeEdit(edits, number, "end", 0, place - from);
      yield edits.raw(items.view()).take();
      items.clear();
    }
  }
}
