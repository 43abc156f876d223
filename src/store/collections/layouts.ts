// Maps each Redis collection type to item lists, and converts between those lists and JSON.
//
// The JSON is the same as for an inline collection (`redis_data/codec.ts`). A page of a
// large collection is such a JSON value with a subset of the items.
//
//   hash         list 0: field -> value
//   set          list 0: member
//   list         list 0: value, without a key
//   sorted set   list 0: score, member     list 1: member -> score
//   stream       see `stream_layout.ts`
//
// A score takes 8 bytes (`NewItem.score`).

import { bytesFromLatin1, latin1FromRange } from "../../base/bytes.ts";
import {
  expectArray,
  expectBytes,
  expectObject,
  parseByteJson,
} from "../../base/binary_safe_json.ts";
import { BytesWriter } from "../../base/codec.ts";
import type { ContentType, ItemsPosition } from "../types.ts";
import { NewItem, scoreAt } from "./edit_builder.ts";
import { type Lists, writeEdit, writeItem } from "./edits.ts";
import type { CountedBTree } from "./counted_btree.ts";
import { JsonWriter } from "./json_writer.ts";
import { type ItemRange, type Layout, type Pair, STREAM, writeEach } from "./stream_layout.ts";
import { DOCUMENT_ITEM_WORK_BYTES } from "../../base/limits.ts";

const scratch = new NewItem();

function encodeScore(score: number): string {
  const { keyAt } = scratch.begin(8).score(score);
  return latin1FromRange(scratch.bytes, keyAt, scratch.end);
}

/** Formats a score as a JSON number. Infinities become ±1e999. */
export function formatScore(score: number): string {
  if (Number.isFinite(score)) return Object.is(score, -0) ? "-0" : String(score);
  return score > 0 ? "1e999" : "-1e999";
}

const HASH: Layout = {
  slackBytes: 0,
  paged: [0],
  hasKeys: true,
  isItem: (list) => list === 0,
  write([fields], out) {
    writeEach(fields, out.char("{"), ({ bytes, keyAt, valueAt, end }) => {
      out.string(bytes, keyAt, valueAt).char(":").string(bytes, valueAt, end);
    });
    out.char("}");
  },
  read: (document, bytesOf) => [
    Object.entries(expectObject(document)).map(([field, value]) => [
      bytesOf(field),
      expectBytes(value, bytesOf),
    ]),
  ],
};

const SET: Layout = {
  isItem: (list, { valueAt, end }) => list === 0 && valueAt === end,
  slackBytes: 2,
  paged: [0],
  hasKeys: true,
  write([members], out) {
    writeEach(members, out.char("["), (item) => out.string(item.bytes, item.keyAt, item.valueAt));
    out.char("]");
  },
  read: (
    document,
    bytesOf,
  ) => [expectArray(document).map((member) => [expectBytes(member, bytesOf), ""])],
};

const LIST: Layout = {
  isItem: (list, { keyAt, valueAt }) => list === 0 && keyAt === valueAt,
  slackBytes: 0,
  paged: [0],
  hasKeys: false,
  write([values], out) {
    writeEach(values, out.char("["), (item) => out.string(item.bytes, item.valueAt, item.end));
    out.char("]");
  },
  read: (
    document,
    bytesOf,
  ) => [expectArray(document).map((value) => ["", expectBytes(value, bytesOf)])],
};

const SORTED_SET: Layout = {
  isItem: (list, { bytes, keyAt, valueAt, end }) =>
    list === 0
      ? valueAt === end && valueAt - keyAt >= 8 && !Number.isNaN(scoreAt(bytes, keyAt))
      : list === 1 && end - valueAt === 8 && !Number.isNaN(scoreAt(bytes, valueAt)),
  linked: {
    lists: [0, 1],
    // List 1 may have extra members (invariant: sorted-set-indexes).
    agree(list, [key, value], lookup) {
      const [score, member] = list === 0 ? [key.slice(0, 8), key.slice(8)] : [value, key];
      return lookup(0, score + member) === undefined || lookup(1, member) === score;
    },
  },
  slackBytes: 6,
  paged: [0],
  hasKeys: true,
  write([members], out) {
    writeEach(members, out.char("["), ({ bytes, keyAt, valueAt }) => {
      out.char("[").string(bytes, keyAt + 8, valueAt).char(",");
      out.raw(formatScore(scoreAt(bytes, keyAt))).char("]");
    });
    out.char("]");
  },
  read(document, bytesOf) {
    const scores = new Map(
      expectArray(document).map((pair) => {
        const [member, score] = expectArray(pair);
        if (typeof score !== "number") throw new TypeError("expected a numeric score");
        return [expectBytes(member, bytesOf), encodeScore(score)];
      }),
    );
    return [Array.from(scores, ([member, score]) => [score + member, ""]), [...scores]];
  },
};

const LAYOUTS: ReadonlyMap<ContentType, Layout> = new Map([
  ["application/x-redis-hash+json", HASH],
  ["application/x-redis-list+json", LIST],
  ["application/x-redis-set+json", SET],
  ["application/x-redis-zset+json", SORTED_SET],
  ["application/x-redis-stream+json", STREAM],
]);

export function isCollectionType(contentType: ContentType): boolean {
  return LAYOUTS.has(contentType);
}

export function findLayout(contentType: ContentType): Layout | undefined {
  return LAYOUTS.get(contentType);
}

// ----------------------------------------------------------------------------------------- reading

export interface ItemsBounds {
  readonly itemsMax: number;
  /** Approximate limit on the size of keys and values. */
  readonly sizeBytesMax: number;
}

export interface ItemsPage {
  /** JSON value with the page's items, as a latin1 string. */
  readonly document: string;
  /** Position at which the next page starts, or undefined after the last page. */
  readonly next: ItemsPosition | undefined;
}

/**
 * Returns whether items of this type have keys. Other items have only an index, which can shift.
 */
export function hasKeyedItems(contentType: ContentType): boolean {
  return LAYOUTS.get(contentType)?.hasKeys ?? false;
}

function placeAfter(
  list: CountedBTree,
  { hasKeys }: Layout,
  { key, place }: ItemsPosition,
): number {
  if (!hasKeys) return place;
  const found = list.find(bytesFromLatin1(key));
  return list.found ? found + 1 : found;
}

/**
 * Returns the page after `after`, or the first page. Returns undefined for an unknown content type.
 */
export function itemsAfter(
  contentType: ContentType,
  lists: Lists,
  after: ItemsPosition | undefined,
  { itemsMax, sizeBytesMax }: ItemsBounds,
): ItemsPage | undefined {
  const layout = LAYOUTS.get(contentType);
  if (layout === undefined) return undefined;
  const ranges: ItemRange[] = [];
  let last = after;
  let count = 0;
  let sizeBytes = 0;
  let isFull = false;
  const first = after === undefined ? 0 : Math.max(0, layout.paged.indexOf(after.list));
  for (const number of layout.paged.slice(first)) {
    const list = lists[number];
    const from = list !== undefined && after?.list === number ? placeAfter(list, layout, after) : 0;
    if (list === undefined || from >= list.size) continue;
    // Reach: ITEMS_PAGE_SIZE_BYTES_MAX
    isFull = count >= itemsMax || sizeBytes >= sizeBytesMax;
    if (isFull) break;
    let place = from;
    list.walk(from, ({ at, end }) => {
      place++;
      count++;
      sizeBytes += end - at;
      return count < itemsMax && sizeBytes < sizeBytesMax;
    });
    ranges[number] = { list, from, to: place };
    const { bytes, keyAt, valueAt } = list.at(place - 1);
    last = { list: number, key: latin1FromRange(bytes, keyAt, valueAt), place };
    isFull = place < list.size;
    if (isFull) break;
  }
  const out = new JsonWriter();
  layout.write(ranges, out);
  return { document: out.take(), next: isFull ? last : undefined };
}

/** Returns the items of a page, without derived items. Returns undefined if the JSON is invalid. */
export function parsePageItems(contentType: ContentType, document: string): Pair[] | undefined {
  const layout = LAYOUTS.get(contentType);
  const lists = layout && parseLists(layout, document);
  return lists && layout.paged.flatMap((number) => lists[number]);
}

/** Returns the items of each list in a JSON value, or undefined if the JSON is invalid. */
function parseLists(layout: Layout, document: string): Pair[][] | undefined {
  try {
    const { value, bytesOf } = parseByteJson(document);
    return layout.read(value, bytesOf);
  } catch {
    return undefined;
  }
}

/** Minimum size of an item in JSON: two quotes and a comma. */
const ITEM_TEXT_BYTES_MIN = 3;
/** Maximum ratio of item bytes to JSON bytes. A stream repeats group names in its items. */
const ITEM_BYTES_RATIO_MAX = 4;

/** Returns in constant time whether the JSON might fit. The result is equal on all replicas. */
export function mayFitDocument(
  contentType: ContentType,
  lists: Lists,
  sizeBytesMax: number,
): boolean {
  const layout = LAYOUTS.get(contentType);
  if (layout === undefined) return false;
  const { size = 0, itemBytes = 0 } = lists[0] ?? {};
  const leastBytes = Math.max(size * ITEM_TEXT_BYTES_MIN, itemBytes - size * layout.slackBytes);
  const pagedBytes = layout.paged.reduce((sum, number) => sum + (lists[number]?.itemBytes ?? 0), 0);
  return leastBytes <= sizeBytesMax && pagedBytes <= ITEM_BYTES_RATIO_MAX * sizeBytesMax;
}

/** Returns the work of rendering all items as JSON, in bytes. */
export function measureDocumentWork(lists: Lists): number {
  return lists.reduce(
    (sum, list) => sum + (list ? list.itemBytes + list.size * DOCUMENT_ITEM_WORK_BYTES : 0),
    0,
  );
}

/** Renders all items as JSON. Returns undefined if the JSON is too large or the type is unknown. */
export function renderCollectionJson(
  contentType: ContentType,
  lists: Lists,
  sizeBytesMax: number,
): string | undefined {
  if (!mayFitDocument(contentType, lists, sizeBytesMax)) return undefined;
  const out = new JsonWriter(sizeBytesMax);
  const ranges = lists.map((list) => list && { list, from: 0, to: list.size });
  LAYOUTS.get(contentType)!.write(ranges, out);
  return out.fits() ? out.take() : undefined;
}

// ----------------------------------------------------------------------------------------- writing

/** Edits that add the items of a JSON value. */
export interface DocumentEdits {
  readonly edits: Uint8Array<ArrayBuffer>;
  readonly itemCount: number;
}

/**
 * Converts a JSON value into edits that add its items to a collection, which is empty if `isNew`.
 * Keyed items are sorted and deduplicated (invariant: items-from-parser). Returns undefined if the
 * JSON is not valid for the content type.
 */
export function editsFromJson(
  contentType: ContentType,
  document: string,
  isNew: boolean,
): DocumentEdits | undefined {
  const layout = LAYOUTS.get(contentType);
  if (layout === undefined) return undefined;
  const lists = parseLists(layout, document);
  if (lists === undefined) return undefined;
  const writer = new BytesWriter(document.length);
  let itemCount = 0;
  lists.forEach((pairs, number) => {
    const items = layout.hasKeys ? ascending(pairs) : pairs;
    if (items.length === 0) return;
    writeEdit(writer, number, layout.hasKeys && !isNew ? "by-key" : "end", 0, items.length);
    for (const [key, value] of items) {
      writeItem(writer, scratch.begin(key.length).text(key).text(value));
    }
    itemCount += items.length;
  });
  return { edits: writer.take(), itemCount };
}

/** Sorts pairs by key. For duplicate keys the last pair wins, as in `JSON.parse`. */
function ascending(pairs: readonly Pair[]): Pair[] {
  const sorted = pairs.toSorted((a, b) => a[0] < b[0] ? -1 : a[0] > b[0] ? 1 : 0);
  return sorted.filter((pair, i) => i + 1 === sorted.length || pair[0] !== sorted[i + 1][0]);
}
