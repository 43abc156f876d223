// Excerpts of large collections, for a node that executes commands on a collection of which it has
// no replica. An excerpt has the size of each list, the items at both of its ends, and the items
// that the reader asks for. Its cost therefore does not grow with the collection.
//
//   excerpt  u8 1 if it has all items | u8 number of lists | per list: u32 size, f64 memory size
//            | runs of items, as edits that insert them at their positions (`edits.ts`)

import { bytesFromLatin1, latin1FromBytes } from "../../base/bytes.ts";
import { BytesReader, BytesWriter } from "../../base/codec.ts";
import { EXCERPT_ENDS_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { Item } from "./btree_leaf.ts";
import type { CountedBTree } from "./counted_btree.ts";
import { buildLists, EditCursor, type Lists, writeEdit, writeItem } from "./edits.ts";

/** Items of one list that a reader needs. */
export interface ItemsWanted {
  readonly list: number;
  /**
   * The index of the first item, which counts from the end if it is negative. A key stands for the
   * last item before that key.
   */
  readonly from: number | string;
  readonly count: number;
  /** Number of further items on each side, which are included only while they are small. */
  readonly margin: number;
}

export interface ExcerptQuery {
  /** Number of items at both ends of every list, which are included only while they are small. */
  readonly endCount: number;
  /** The wanted items, by the key of their collection. */
  readonly wanted: ReadonlyMap<string, readonly ItemsWanted[]>;
  /** Size of the wanted items beyond which the rest is left out. With 0, there are no excerpts. */
  readonly sizeBytesMax: number;
}

/** Average size up to which the items of a margin count as small. */
const MARGIN_ITEM_SIZE_BYTES = 512;

/** The half-open range of a list's indexes. */
type Span = [from: number, to: number];

interface Room {
  sizeBytes: number;
}

/** Returns how many of `count` items fit in `room`, walking from `position`, and deducts them. */
function takeItems(
  list: CountedBTree,
  position: number,
  count: number,
  step: 1 | -1,
  room: Room,
): number {
  let taken = 0;
  list.walk(position, ({ at, end }) => {
    if (taken === count || end - at > room.sizeBytes) return false;
    room.sizeBytes -= end - at;
    taken++;
    return true;
  }, step);
  return taken;
}

function addMargins(list: CountedBTree, [from, to]: Span, margin: number, room: Room): Span {
  const take = (position: number, step: 1 | -1) => {
    const allowedBytes = Math.min(room.sizeBytes, margin * MARGIN_ITEM_SIZE_BYTES);
    const own = { sizeBytes: allowedBytes };
    const count = takeItems(list, position, margin, step, own);
    room.sizeBytes -= allowedBytes - own.sizeBytes;
    return count;
  };
  return [from - take(from - 1, -1), to + take(to, 1)];
}

function findSpan(list: CountedBTree, { from, count, margin }: ItemsWanted, room: Room): Span {
  // A part of a list is of no use to a reader that wants all of it.
  if (count >= list.size && list.itemBytes > room.sizeBytes) return [0, 0];
  const first = typeof from === "string"
    ? list.find(bytesFromLatin1(from)) - 1
    : from + (from < 0 ? list.size : 0);
  const start = Math.min(Math.max(0, first), list.size);
  return addMargins(list, [start, start + takeItems(list, start, count, 1, room)], margin, room);
}

function mergeSpans(spans: Span[]): Span[] {
  const merged: Span[] = [];
  for (const [from, to] of spans.sort((a, b) => a[0] - b[0])) {
    const last = merged.at(-1);
    if (last !== undefined && from <= last[1]) last[1] = Math.max(last[1], to);
    else if (from < to) merged.push([from, to]);
  }
  return merged;
}

/** Builds the excerpts of one read, which share its limits. */
export class ExcerptWriter {
  readonly #query: ExcerptQuery;
  readonly #wantedRoom: Room;
  readonly #endsRoom: Room = { sizeBytes: EXCERPT_ENDS_SIZE_BYTES_MAX };

  constructor(query: ExcerptQuery) {
    this.#query = query;
    this.#wantedRoom = { sizeBytes: query.sizeBytesMax };
  }

  /** Returns the excerpt of the collection under `key`, as a latin1 string. */
  write(key: string, lists: Lists): string {
    const spans = Array.from(lists, (list, number) => list ? this.#choose(key, number, list) : []);
    const isComplete = spans.every(([[from, to] = [0, 0]], number) =>
      to - from === (lists[number]?.size ?? 0)
    );
    const writer = new BytesWriter().u8(isComplete ? 1 : 0).u8(lists.length);
    for (const list of lists) writer.u32(list?.size ?? 0).integer(list?.sizeBytes ?? 0);
    spans.forEach((own, number) => {
      for (const [from, to] of own) {
        writeEdit(writer, number, from, 0, to - from);
        lists[number]!.walk(from, (item, position) => {
          writeItem(writer, item);
          return position + 1 < to;
        });
      }
    });
    return latin1FromBytes(writer.view());
  }

  #choose(key: string, number: number, list: CountedBTree): Span[] {
    const { endCount, wanted } = this.#query;
    const own = wanted.get(key)?.filter((items) => items.list === number) ?? [];
    return mergeSpans([
      ...own.map((items) => findSpan(list, items, this.#wantedRoom)),
      ...[0, list.size].map((end) => addMargins(list, [end, end], endCount, this.#endsRoom)),
    ]);
  }
}

/** The part of one list that an excerpt has. */
export interface ListExcerpt {
  readonly size: number;
  /** Memory that the whole list uses on its replica. */
  readonly sizeBytes: number;
  /** The items by their index, in ascending order. */
  readonly items: Map<number, Item>;
}

export type Excerpt =
  | { readonly kind: "complete"; readonly lists: Lists }
  | { readonly kind: "partial"; readonly lists: readonly ListExcerpt[] };

/** Decodes the result of {@linkcode ExcerptWriter.write}. */
export function readExcerpt(text: string): Excerpt {
  const reader = new BytesReader(bytesFromLatin1(text));
  const isComplete = reader.boolean();
  const lists = Array.from({ length: reader.u8() }, (): ListExcerpt => (
    { size: reader.u32(), sizeBytes: reader.integer(), items: new Map() }
  ));
  const bytes = reader.raw(reader.remaining);
  if (isComplete) return { kind: "complete", lists: buildLists(bytes) };
  for (const cursor = new EditCursor(bytes); cursor.next();) {
    for (let i = 0; i < cursor.inserted && cursor.nextItem(); i++) {
      const { at, end } = cursor;
      lists[cursor.list].items.set(cursor.place + i, Object.assign(new Item(), { bytes, at, end }));
    }
  }
  return { kind: "partial", lists };
}
