// Builds the edits for a large collection by speculatively changing copy-on-write forks of its
// lists.
//
// A large collection keeps its items in numbered lists outside its record. `layouts.ts` defines
// their contents. To read them:
//
//   const lists = store.lists(key);       // undefined unless the key is a large collection
//   const place = lists[0].find(bytes);   // lists[0].found reports an exact match
//   lists[0].at(place, item);             // points `item` at the stored bytes
//
// To change them, edit a builder and commit its edits as a transaction operation:
//
//   const builder = new CollectionEditBuilder(lists);   // omit `lists` for a new collection
//   builder.list(0).find(bytes);            // sees the builder's earlier changes
//   builder.splice(0, position, 1, newItem);   // replaces one item
//   const edits = builder.take();
//   builder.release();
//   const operation = { kind: "edit", key, contentType, isNew: lists === undefined, edits };
//
// The transaction must compare the key's revision, because edits address items by position
// (invariant: edits-compare-revision).

import { copyRange, writeLatin1 } from "../../base/bytes.ts";
import { BytesWriter } from "../../base/codec.ts";
import { type Lists, writeEdit, writeItem } from "./edits.ts";
import { CountedBTree } from "./counted_btree.ts";
import type { Item } from "./btree_leaf.ts";

/** Item builder that reuses one buffer for successive items. Strings are latin1. */
export class NewItem implements Pick<Item, "bytes" | "at" | "end" | "keyAt"> {
  bytes = new Uint8Array(1024);
  readonly at = 0;
  end = 0;
  keyAt = 0;
  #view = new DataView(this.bytes.buffer);

  /** Starts a new item. The first `keyLength` bytes written are its key. */
  begin(keyLength: number): this {
    this.end = 0;
    this.keyAt = keyLength < 255 ? 1 : 5;
    const at = this.#reserve(this.keyAt);
    this.bytes[at] = Math.min(keyLength, 255);
    if (keyLength >= 255) this.#view.setUint32(at + 1, keyLength);
    return this;
  }

  /** Reserves `count` bytes and returns their offset. This may reallocate `bytes`. */
  #reserve(count: number): number {
    const at = this.end;
    this.end += count;
    if (this.end > this.bytes.length) {
      const grown = new Uint8Array(Math.max(this.end, 2 * this.bytes.length));
      grown.set(this.bytes.subarray(0, at));
      this.bytes = grown;
      this.#view = new DataView(grown.buffer);
    }
    return at;
  }

  text(text: string): this {
    const at = this.#reserve(text.length);
    writeLatin1(this.bytes, at, text);
    return this;
  }

  /** Appends a string after its length as a varint. */
  sized(text: string): this {
    for (let rest = text.length, isLast = false; !isLast; rest >>>= 7) {
      isLast = rest < 128;
      const at = this.#reserve(1);
      this.bytes[at] = isLast ? rest : rest & 127 | 128;
    }
    return this.text(text);
  }

  range(from: Uint8Array, start: number, end: number): this {
    const at = this.#reserve(end - start);
    copyRange(from, start, end, this.bytes, at);
    return this;
  }

  u32(value: number): this {
    const at = this.#reserve(4);
    this.#view.setUint32(at, value);
    return this;
  }

  u64(value: bigint): this {
    const at = this.#reserve(8);
    this.#view.setBigUint64(at, value);
    return this;
  }

  /** Appends a score as 8 bytes that sort in numeric order. -0 is encoded as 0. */
  score(value: number): this {
    const at = this.#reserve(8);
    this.#view.setFloat64(at, value === 0 ? 0 : value);
    if (this.bytes[at] < 128) this.bytes[at] ^= 128;
    else for (let i = 0; i < 8; i++) this.bytes[at + i] ^= 255;
    return this;
  }
}

const scratch = new DataView(new ArrayBuffer(8));

/** Decodes a score that {@linkcode NewItem.score} wrote. */
export function scoreAt(bytes: Uint8Array, at: number): number {
  const mask = bytes[at] < 128 ? 255 : 0;
  for (let i = 0; i < 8; i++) scratch.setUint8(i, bytes[at + i] ^ mask);
  if (mask === 0) scratch.setUint8(0, bytes[at] ^ 128);
  return scratch.getFloat64(0);
}

/**
 * Uncommitted changes to a large collection. The original lists must not change before `release`.
 */
export class CollectionEditBuilder {
  readonly #from: Lists;
  readonly #forks: CountedBTree[] = [];
  readonly #edits = new BytesWriter();

  constructor(from: Lists = []) {
    this.#from = from;
  }

  /** Returns the builder's version of a list. Change it only through the builder. */
  list(number: number): CountedBTree {
    return this.#forks[number] ??= (this.#from[number] ?? new CountedBTree()).fork();
  }

  /**
   * Removes `removed` items starting at index `position`, and inserts `item` there if it is given.
   */
  splice(
    number: number,
    position: number,
    removed: number,
    item?: Pick<Item, "bytes" | "at" | "end">,
  ): void {
    const list = this.list(number);
    writeEdit(this.#edits, number, position, removed, item === undefined ? 0 : 1);
    if (item !== undefined) writeItem(this.#edits, item);
    if (item !== undefined && removed === 1) {
      return list.replace(position, item.bytes, item.at, item.end);
    }
    list.remove(position, removed);
    if (item !== undefined) list.insert(position, item.bytes, item.at, item.end);
  }

  /** Appends `count` items to a list. `items` may reuse one buffer for all of them. */
  append(
    number: number,
    count: number,
    items: Iterable<Pick<Item, "bytes" | "at" | "end">>,
  ): void {
    const list = this.list(number);
    writeEdit(this.#edits, number, "end", 0, count);
    for (const item of items) {
      list.insert(list.size, item.bytes, item.at, item.end);
      writeItem(this.#edits, item);
    }
  }

  /** Size of the edits that have not been taken yet. */
  get sizeBytes(): number {
    return this.#edits.length;
  }

  /** The builder's version of all lists, valid until the builder changes or is released. */
  get lists(): Lists {
    const lists = [...this.#from];
    this.#forks.forEach((fork, number) => lists[number] = fork);
    return lists;
  }

  /** Returns and clears the edits made since the last call. */
  take(): Uint8Array<ArrayBuffer> {
    return this.#edits.take();
  }

  /** Releases the forks. Items that were read from the builder become invalid. */
  release(): void {
    for (const fork of this.#forks) fork?.release();
    this.#forks.length = 0;
  }
}
