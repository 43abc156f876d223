// What the lists of long values hold, by content type, and the documents that show their items: those of short values
// (redis/structures/structure.ts). A page of a long value is such a document, too, with some of the items.
//
//   hash         0: field -> value
//   set          0: member
//   list         0: value, without a key
//   sorted set   0: score, member     1: member -> score
//   stream       see stream_layout.ts
//
// A score is 8 bytes (NewItem.score).

import { bytesFromLatin1, latin1FromRange } from "../../base/bytes.ts";
import { listOf, membersOf, parseByteJson, textOf, writeByteJson } from "../../base/byte_json.ts";
import { BytesWriter } from "../../base/codec.ts";
import type { ContentType, ItemsPosition } from "../types.ts";
import { NewItem, scoreAt } from "./draft.ts";
import { type Lists, writeEdit, writeItem } from "./edits.ts";
import type { ItemList } from "./item_list.ts";
import { type Layout, type Pair, STREAM } from "./stream_layout.ts";
import { DOCUMENT_ITEM_WORK_BYTES } from "../../base/limits.ts";

const scratch = new NewItem();

function bytesOfScore(score: number): string {
  const { keyAt } = scratch.begin(8).score(score);
  return latin1FromRange(scratch.bytes, keyAt, scratch.end);
}

function scoreIn(bytes: string): number {
  scratch.begin(8).text(bytes.slice(0, 8));
  return scoreAt(scratch.bytes, scratch.keyAt);
}

/** A score in a document. */
export function scoreText(score: number): string {
  if (Number.isFinite(score)) return Object.is(score, -0) ? "-0" : String(score);
  return score > 0 ? "1e999" : "-1e999";
}

const HASH: Layout = {
  slackBytes: 0,
  paged: [0],
  hasKeys: true,
  write: ([fields = []], quote) =>
    `{${fields.map(([field, value]) => `${quote(field)}:${quote(value)}`).join()}}`,
  read: (document, bytesOf) => [
    Object.entries(membersOf(document)).map(([field, value]) => [
      bytesOf(field),
      textOf(value, bytesOf),
    ]),
  ],
};

const SET: Layout = {
  slackBytes: 2,
  paged: [0],
  hasKeys: true,
  write: ([members = []], quote) => `[${members.map(([member]) => quote(member)).join()}]`,
  read: (document, bytesOf) => [listOf(document).map((member) => [textOf(member, bytesOf), ""])],
};

const LIST: Layout = {
  slackBytes: 0,
  paged: [0],
  hasKeys: false,
  write: ([values = []], quote) => `[${values.map(([, value]) => quote(value)).join()}]`,
  read: (document, bytesOf) => [listOf(document).map((value) => ["", textOf(value, bytesOf)])],
};

const SORTED_SET: Layout = {
  slackBytes: 6,
  paged: [0],
  hasKeys: true,
  write: ([members = []], quote) =>
    `[${members.map(([key]) => `[${quote(key.slice(8))},${scoreText(scoreIn(key))}]`).join()}]`,
  read(document, bytesOf) {
    const scores = new Map(
      listOf(document).map((pair) => {
        const [member, score] = listOf(pair);
        if (typeof score !== "number") throw new TypeError("no score");
        return [textOf(member, bytesOf), bytesOfScore(score)];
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

// --------------------------------------------------------------------------------------------- reading

export interface ItemsBounds {
  readonly itemsMax: number;
  /** Of keys and values, about. */
  readonly sizeBytesMax: number;
}

export interface ItemsPage {
  /** One character per byte. */
  readonly document: string;
  /** Undefined: there are no more items. */
  readonly next: ItemsPosition | undefined;
}

/** Whether the items of such long values have keys of their own: else their places change with others. */
export function hasKeyedItems(contentType: ContentType): boolean {
  return LAYOUTS.get(contentType)?.hasKeys ?? false;
}

function placeAfter(list: ItemList, { hasKeys }: Layout, { key, place }: ItemsPosition): number {
  if (!hasKeys) return place;
  const found = list.find(bytesFromLatin1(key));
  return list.found ? found + 1 : found;
}

/** The items after a position, or from the first on, as far as the bounds allow. Undefined for an unknown type. */
export function itemsAfter(
  contentType: ContentType,
  lists: Lists,
  after: ItemsPosition | undefined,
  { itemsMax, sizeBytesMax }: ItemsBounds,
): ItemsPage | undefined {
  const layout = LAYOUTS.get(contentType);
  if (layout === undefined) return undefined;
  const pairs: Pair[][] = [];
  let last = after;
  let count = 0;
  let sizeBytes = 0;
  let isFull = false;
  const first = after === undefined ? 0 : Math.max(0, layout.paged.indexOf(after.list));
  for (const number of layout.paged.slice(first)) {
    const list = lists[number];
    const from = list !== undefined && after?.list === number ? placeAfter(list, layout, after) : 0;
    if (list === undefined || from >= list.size) continue;
    isFull = count >= itemsMax || sizeBytes >= sizeBytesMax;
    if (isFull) break;
    const own: Pair[] = pairs[number] = [];
    let place = from;
    list.walk(from, ({ bytes, at, keyAt, valueAt, end }) => {
      own.push([latin1FromRange(bytes, keyAt, valueAt), latin1FromRange(bytes, valueAt, end)]);
      place++;
      count++;
      sizeBytes += end - at;
      return count < itemsMax && sizeBytes < sizeBytesMax;
    });
    last = { list: number, key: own[own.length - 1][0], place };
    isFull = place < list.size;
    if (isFull) break;
  }
  const document = writeByteJson((quote) => layout.write(pairs, quote));
  return { document, next: isFull ? last : undefined };
}

/** The shortest text of an item: two quotes and a comma. */
const ITEM_TEXT_BYTES_MIN = 3;
/** The most by which items may exceed their document: a stream repeats group names in its items. */
const ITEM_BYTES_RATIO_MAX = 4;

/** Tells in constant time whether the document can fit. All replicas give the same answer. */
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

/** Returns the work of writing all items as a document, in bytes. */
export function measureDocumentWork(lists: Lists): number {
  return lists.reduce(
    (sum, list) => sum + (list ? list.itemBytes + list.size * DOCUMENT_ITEM_WORK_BYTES : 0),
    0,
  );
}

/** All items as one document; undefined if it would be too long, or the type is not known. */
export function documentOf(
  contentType: ContentType,
  lists: Lists,
  sizeBytesMax: number,
): string | undefined {
  if (!mayFitDocument(contentType, lists, sizeBytesMax)) return undefined;
  const all = { itemsMax: Infinity, sizeBytesMax: Infinity };
  const { document } = itemsAfter(contentType, lists, undefined, all)!;
  return document.length > sizeBytesMax ? undefined : document;
}

// --------------------------------------------------------------------------------------------- writing

/** Edits that add the items of a document. */
export interface DocumentEdits {
  readonly edits: Uint8Array<ArrayBuffer>;
  readonly itemCount: number;
}

/**
 * What a document adds to a long value, which `isNew` if it has nothing else. Sorted, and without doubles (RULES 75).
 * Undefined if the document is none of this type.
 */
export function editsOfDocument(
  contentType: ContentType,
  document: string,
  isNew: boolean,
): DocumentEdits | undefined {
  const layout = LAYOUTS.get(contentType);
  if (layout === undefined) return undefined;
  let lists: readonly (readonly Pair[])[];
  try {
    const { value, bytesOf } = parseByteJson(document);
    lists = layout.read(value, bytesOf);
  } catch {
    return undefined;
  }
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

/** Of doubles the last one counts, as in JSON. */
function ascending(pairs: readonly Pair[]): Pair[] {
  return [...new Map(pairs)].sort(([a], [b]) => a < b ? -1 : 1);
}
