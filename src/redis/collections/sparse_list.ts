// A list of a large collection of which this node has only an excerpt
// (`store/collections/excerpts.ts`). Commands use it like the B+ tree of a replica, and their edits
// have the same positions. It reports an access outside the excerpt, so that the request can run
// again with more items.
//
// The list is an array of slots. A slot is a known item, a gap of unknown items, or an item that a
// command has removed. A removed item stays, because its key still bounds the gaps beside it.

import { latin1FromRange } from "../../base/bytes.ts";
import { REDIS_EXCERPT_ITEMS_MAX } from "../../base/limits.ts";
import { compareBytes, CountedBTree, Item, type ListExcerpt } from "../../store/mod.ts";

/** The receiver of a sparse list's misses. Indexes are those of the list before any edit. */
export interface MissListener {
  /** Reports a key that falls in a gap. The list then guesses that the key is absent. */
  onMissingKey(key: string): void;
  onMissingItems(from: number, count: number): never;
  /** Reports that commands have inserted too many items for a linear search. */
  onOverflow(): never;
}

interface Slot {
  /** The item, or undefined for a gap. */
  readonly item?: Item;
  /** Number of items. It is 0 for a removed item. */
  readonly count: number;
  /** For a gap, the index of its first item before any edit. */
  readonly from: number;
}

function compareKey(item: Item, bytes: Uint8Array, at: number, end: number): number {
  return compareBytes(item.bytes, item.keyAt, item.valueAt, bytes, at, end);
}

export class SparseList extends CountedBTree {
  readonly #slots: Slot[];
  #sizeBytes: number;
  readonly #listener: MissListener;
  #size: number;

  private constructor(slots: Slot[], size: number, sizeBytes: number, listener: MissListener) {
    super();
    this.#slots = slots;
    this.#size = size;
    this.#sizeBytes = sizeBytes;
    this.#listener = listener;
  }

  static from({ size, sizeBytes, items }: ListExcerpt, listener: MissListener): SparseList {
    const slots: Slot[] = [];
    let from = 0;
    for (const [position, item] of items) {
      if (position > from) slots.push({ count: position - from, from });
      slots.push({ item, count: 1, from: position });
      from = position + 1;
    }
    if (size > from) slots.push({ count: size - from, from });
    return new SparseList(slots, size, sizeBytes, listener);
  }

  override fork(): SparseList {
    return new SparseList([...this.#slots], this.#size, this.#sizeBytes, this.#listener);
  }

  override get size(): number {
    return this.#size;
  }

  override get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** An estimate, which changes exactly with the known items. */
  override get itemBytes(): number {
    return this.#sizeBytes;
  }

  /** Returns the slot of the item at `position`, or the number of slots, and the offset in it. */
  #locate(position: number): [index: number, offset: number] {
    const slots = this.#slots;
    let index = 0;
    while (index < slots.length && position >= slots[index].count) position -= slots[index++].count;
    return [index, position];
  }

  override expect(from: number, to: number): void {
    let [index, offset] = this.#locate(from);
    for (let left = to - from; left > 0; offset = 0) {
      const slot = this.#slots[index++];
      if (slot.item === undefined) this.#listener.onMissingItems(slot.from + offset, left);
      left -= slot.count;
    }
  }

  override at(position: number, into: Item = new Item()): Item {
    const [index, offset] = this.#locate(position);
    const { item, from } = this.#slots[index];
    return Object.assign(into, item ?? this.#listener.onMissingItems(from + offset, 1));
  }

  override walk(
    position: number,
    see: (item: Item, position: number) => boolean,
    step: 1 | -1 = 1,
  ): void {
    let [index, offset]: [number, number | undefined] = this.#locate(position);
    for (; position >= 0 && position < this.#size; index += step, offset = undefined) {
      const { item, count, from } = this.#slots[index];
      if (count === 0) continue;
      offset ??= step > 0 ? 0 : count - 1;
      if (!see(item ?? this.#listener.onMissingItems(from + offset, 1), position)) return;
      position += step;
    }
  }

  override find(bytes: Uint8Array, at = 0, end: number = bytes.length): number {
    /** Number of items up to the last known key that is less, and of the unknown items after it. */
    let [position, unknownCount] = [0, 0];
    this.found = false;
    for (const { item, count } of this.#slots) {
      if (item === undefined) {
        unknownCount += count;
        continue;
      }
      const order = compareKey(item, bytes, at, end);
      if (order > 0) break;
      position += unknownCount;
      unknownCount = 0;
      // A key that is inserted again goes before its removed item, so the first match decides.
      if (order === 0) {
        this.found = count > 0;
        return position;
      }
      position += count;
    }
    if (unknownCount > 0) this.#listener.onMissingKey(latin1FromRange(bytes, at, end));
    return position;
  }

  /** Returns the index of the first slot with items from `position` on, and splits a gap for it. */
  #splitAt(position: number): number {
    const [index, offset] = this.#locate(position);
    if (offset === 0) return index;
    const { count, from } = this.#slots[index];
    const halves = [{ count: offset, from }, { count: count - offset, from: from + offset }];
    this.#slots.splice(index, 1, ...halves);
    return index + 1;
  }

  override insert(position: number, bytes: Uint8Array, at = 0, end: number = bytes.length): void {
    const slots = this.#slots;
    if (slots.length >= 2 * REDIS_EXCERPT_ITEMS_MAX) this.#listener.onOverflow();
    const item = Object.assign(new Item(), { bytes: bytes.slice(at, end), end: end - at });
    let index = this.#splitAt(position);
    // Keep the keys in order among the removed items at this position.
    while (
      slots[index - 1]?.count === 0 &&
      compareKey(slots[index - 1].item!, item.bytes, item.keyAt, item.valueAt) >= 0
    ) index--;
    slots.splice(index, 0, { item, count: 1, from: position });
    this.#size++;
    this.#sizeBytes += end - at;
  }

  override remove(position: number, count = 1): void {
    const start = this.#splitAt(position);
    const end = this.#splitAt(position + count);
    const averageBytes = Math.floor(this.#sizeBytes / this.#size);
    for (const { item, count } of this.#slots.slice(start, end)) {
      this.#sizeBytes -= count * (item === undefined ? averageBytes : item.end - item.at);
    }
    const removed = this.#slots.slice(start, end).filter(({ item }) => item !== undefined);
    this.#slots.splice(start, end - start, ...removed.map((slot) => ({ ...slot, count: 0 })));
    this.#size -= count;
  }

  override replace(position: number, bytes: Uint8Array, at?: number, end?: number): void {
    this.remove(position);
    this.insert(position, bytes, at, end);
  }
}
