// Validates edits that a client has encoded, with a dry run on copy-on-write forks of the lists.
//
// Apply checks only the framing of items. Readers also rely on each item's layout and on ascending
// keys. Without them, a result could depend on the leaves, which differ between replicas
// (invariant: items-from-parser). Lists that index the same members must also agree afterwards.

import { bytesFromLatin1, latin1FromRange } from "../../base/bytes.ts";
import { FOREIGN_EDIT_STEPS_MAX } from "../../base/limits.ts";
import type { ContentType } from "../types.ts";
import { compareBytes, Item } from "./btree_leaf.ts";
import { CountedBTree } from "./counted_btree.ts";
import { applyEdits, CountedLists, EditCursor, type Lists } from "./edits.ts";
import { findLayout } from "./layouts.ts";
import type { Layout, Lookup, Pair } from "./stream_layout.ts";

/** Returns whether `edits` fit `lists`, and leave a well-formed collection that is not empty. */
export function areEditsSafe(contentType: ContentType, lists: Lists, edits: Uint8Array): boolean {
  const layout = findLayout(contentType);
  if (layout === undefined) return false;
  const parts = splitEdits(layout, edits);
  if (parts === undefined || !new CountedLists(lists).take(edits)) return false;
  const forks: CountedBTree[] = [];
  const forkOf = (number: number) => forks[number] ??= (lists[number] ?? new CountedBTree()).fork();
  const { linked } = layout;
  /** The items that the edits have removed from or inserted into the linked lists. */
  const touched: [list: number, item: Pair][] = [];
  try {
    for (const part of parts) {
      const cursor = new EditCursor(part);
      cursor.next();
      const list = forkOf(cursor.list);
      const from = cursor.place < 0 ? list.size : cursor.place;
      if (linked?.lists.includes(cursor.list)) {
        if (touched.length + cursor.removed > FOREIGN_EDIT_STEPS_MAX) return false;
        for (let i = 0; i < cursor.removed; i++) {
          touched.push([cursor.list, toPair(list.at(from + i))]);
        }
        const item = new Item();
        item.bytes = part;
        for (let i = 0; i < cursor.inserted && cursor.nextItem(); i++) {
          item.at = cursor.at;
          item.end = cursor.end;
          touched.push([cursor.list, toPair(item)]);
        }
      }
      applyEdits(part, forkOf);
      if (cursor.isByKey) {
        if (!layout.hasKeys) return false;
      } else if (layout.hasKeys && !isAscending(list, from - 1, from + cursor.inserted)) {
        return false;
      }
    }
    const lookup: Lookup = (number, key) => {
      const list = forkOf(number);
      const position = list.find(bytesFromLatin1(key));
      return list.found ? toPair(list.at(position))[1] : undefined;
    };
    return touched.every(([number, item]) => linked!.agree(number, item, lookup)) &&
      layout.paged.some((number) => forkOf(number).size > 0);
  } finally {
    for (const fork of forks) fork?.release();
  }
}

function toPair({ bytes, keyAt, valueAt, end }: Item): Pair {
  return [latin1FromRange(bytes, keyAt, valueAt), latin1FromRange(bytes, valueAt, end)];
}

/** Returns the single edits, or undefined if an item is malformed or there are too many. */
function splitEdits(layout: Layout, edits: Uint8Array): Uint8Array[] | undefined {
  const parts: Uint8Array[] = [];
  const cursor = new EditCursor(edits);
  const item = new Item();
  item.bytes = edits;
  let steps = 0;
  for (let start = 0; cursor.next(); start = cursor.end) {
    steps += 1 + cursor.inserted;
    if (!(steps <= FOREIGN_EDIT_STEPS_MAX)) return undefined;
    for (let i = 0; i < cursor.inserted; i++) {
      if (!cursor.nextItem()) return undefined;
      item.at = cursor.at;
      item.end = cursor.end;
      if (!layout.isItem(cursor.list, item)) return undefined;
    }
    parts.push(edits.subarray(start, cursor.end));
  }
  return parts;
}

/** Returns whether the keys strictly ascend from index `first` through index `last`. */
function isAscending(list: CountedBTree, first: number, last: number): boolean {
  const [a, b] = [new Item(), new Item()];
  for (let position = Math.max(0, first); position < Math.min(last, list.size - 1); position++) {
    list.at(position, a);
    list.at(position + 1, b);
    if (compareBytes(a.bytes, a.keyAt, a.valueAt, b.bytes, b.keyAt, b.valueAt) >= 0) return false;
  }
  return true;
}
