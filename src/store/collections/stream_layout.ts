// Maps a Redis stream to item lists, and converts between those lists and the JSON of an inline
// stream (`redis_data/stream_json.ts`).
//
//   list 0  entries   ID -> strings: field, value, field, value …
//   list 1  metadata  empty key -> last ID | deleted ID | entries added f64
//                     group -> last ID | entries read f64 (-1: unknown)
//                     group, zero byte, consumer name -> last seen f64, ms
//   list 2  pending   group, ID -> delivery time f64, ms | delivery count f64 | consumer name
//   list 3  pending entries by consumer: group, consumer, ID
//
// An ID is two unsigned 64-bit integers. Strings, groups, and the consumers in list 3 have a varint
// length prefix. List 3 is derived from list 2, so pages omit it.

import { bytesFromLatin1, latin1FromRange } from "../../base/bytes.ts";
import { expectArray, expectObject, type Quote } from "../../base/binary_safe_json.ts";
import { compareBytes, Item } from "./btree_leaf.ts";
import type { CountedBTree } from "./counted_btree.ts";
import { JsonWriter } from "./json_writer.ts";

/** Key and value of an item, as latin1 strings. */
export type Pair = readonly [key: string, value: string];

/** The items [from, to) of a list. */
export interface ItemRange {
  readonly list: CountedBTree;
  readonly from: number;
  readonly to: number;
}

/** Writes the items of a range, separated by commas, until `out` exceeds its limit. */
export function writeEach(
  range: ItemRange | undefined,
  out: JsonWriter,
  write: (item: Item) => void,
): void {
  range?.list.walk(range.from, (item, position) => {
    if (position > range.from) out.char(",");
    write(item);
    return position + 1 < range.to && out.fits();
  });
}

/** Returns the value of the item with this key in a list, if there is one. */
export type Lookup = (list: number, key: string) => string | undefined;

/** Two lists that index the same members. */
export interface LinkedLists {
  readonly lists: readonly number[];
  /**
   * Returns whether the lists agree about the member that an item describes or used to describe.
   */
  agree(list: number, item: Pair, lookup: Lookup): boolean;
}

/** Conversion between the item lists and the JSON of one content type. */
export interface Layout {
  /** Lists that pagination visits, in order. The other lists are derived from them. */
  readonly paged: readonly number[];
  /** Whether items are addressed by key instead of by index. */
  readonly hasKeys: boolean;
  /** Maximum amount by which an item of list 0 can exceed its size in JSON. */
  readonly slackBytes: number;
  readonly linked?: LinkedLists;
  /** Returns whether an item has the layout of the list with this number. */
  isItem(list: number, item: Item): boolean;
  /**
   * Renders items, grouped by list, as JSON. A list is missing if the page has none of its items.
   * The JSON may be incomplete if it exceeds the limit of `out`.
   */
  write(ranges: readonly (ItemRange | undefined)[], out: JsonWriter): void;
  /**
   * Extracts the unsorted items of each list from parsed JSON. Throws `TypeError` if it is invalid.
   */
  read(document: unknown, bytesOf: Quote): Pair[][];
}

const ID = /^(?:0|[1-9]\d{0,19})-(?:0|[1-9]\d{0,19})$/;
const NUMBER_SIZE_BYTES = 8;
const ID_SIZE_BYTES = 2 * NUMBER_SIZE_BYTES;

const words = new DataView(new ArrayBuffer(ID_SIZE_BYTES));
const wordBytes = new Uint8Array(words.buffer);

/**
 * Encodes `MILLISECONDS-SEQUENCE` as bytes that sort in ID order. Throws `TypeError` if invalid.
 */
export function encodeStreamId(id: unknown): string {
  if (typeof id !== "string" || !ID.test(id)) throw new TypeError("expected a stream ID");
  const dash = id.indexOf("-");
  setWord(0, id.slice(0, dash));
  setWord(NUMBER_SIZE_BYTES, id.slice(dash + 1));
  return latin1FromRange(wordBytes, 0, ID_SIZE_BYTES);
}

function setWord(at: number, digits: string): void {
  const number = Number(digits);
  if (Number.isSafeInteger(number)) {
    words.setUint32(at, Math.floor(number / 2 ** 32));
    return words.setUint32(at + 4, number % 2 ** 32);
  }
  if (BigInt(digits) >= 2n ** 64n) throw new TypeError("a stream ID part exceeds 64 bits");
  words.setBigUint64(at, BigInt(digits));
}

export function encodeStreamNumber(number: number): string {
  words.setFloat64(0, number);
  return latin1FromRange(wordBytes, 0, NUMBER_SIZE_BYTES);
}

/** Prefixes a latin1 string with its length as a varint. */
export function lengthPrefixed(text: string): string {
  let head = "";
  let length = text.length;
  for (; length >= 128; length >>>= 7) head += String.fromCharCode(length & 127 | 128);
  return head + String.fromCharCode(length) + text;
}

/** Reads the unsigned 64-bit integer at an offset of `words`, as a number if that is exact. */
function readWord(at: number): number | bigint {
  const high = words.getUint32(at);
  return high < 2 ** 21 ? high * 2 ** 32 + words.getUint32(at + 4) : words.getBigUint64(at);
}

/** Copies `count` bytes to `words`. */
function loadWords(bytes: Uint8Array, at: number, count: number): void {
  for (let i = 0; i < count; i++) wordBytes[i] = bytes[at + i];
}

function writeWord(out: JsonWriter, at: number): JsonWriter {
  const word = readWord(at);
  return typeof word === "number" ? out.number(word) : out.raw(String(word));
}

/** Begins a JSON array whose first element is the ID at `at`. */
function beginRow(out: JsonWriter, bytes: Uint8Array, at: number): JsonWriter {
  loadWords(bytes, at, ID_SIZE_BYTES);
  writeWord(out.char("[").char('"'), 0).char("-");
  return writeWord(out, NUMBER_SIZE_BYTES).char('"').char(",");
}

function numberAt(bytes: Uint8Array, at: number): number {
  loadWords(bytes, at, NUMBER_SIZE_BYTES);
  return words.getFloat64(0);
}

/** Sequential reader for the fields of a stream item's key or value. */
export class StreamItemReader {
  readonly #bytes: string;
  #at = 0;

  constructor(bytes: string) {
    this.#bytes = bytes;
  }

  get hasMore(): boolean {
    return this.#at < this.#bytes.length;
  }

  #word(): void {
    for (let i = 0; i < NUMBER_SIZE_BYTES; i++) {
      words.setUint8(i, this.#bytes.charCodeAt(this.#at++));
    }
  }

  number(): number {
    this.#word();
    return words.getFloat64(0);
  }

  id(): string {
    this.#word();
    const milliseconds = readWord(0);
    this.#word();
    return `${milliseconds}-${readWord(0)}`;
  }

  text(): string {
    let length = 0;
    for (let scale = 1;; scale *= 128) {
      const byte = this.#bytes.charCodeAt(this.#at++);
      length += (byte & 127) * scale;
      if (!(byte >= 128)) break;
    }
    this.#at += length;
    return this.#bytes.slice(this.#at - length, this.#at);
  }

  rest(): string {
    return this.#bytes.slice(this.#at);
  }
}

// ----------------------------------------------------------------------------------------- writing

const PENDING_LENGTH_MIN = '["0-0",0,0]'.length;

/** Cursor over the length-prefixed strings of a stored item. */
class StoredStrings {
  /** Offsets of the current string. The next length prefix is at `end`. */
  start = 0;
  end = 0;

  next(bytes: Uint8Array): void {
    let length = 0;
    for (let scale = 1;; scale *= 128) {
      const byte = bytes[this.end++];
      length += (byte & 127) * scale;
      if (!(byte >= 128)) break;
    }
    this.start = this.end;
    this.end += length;
  }
}

/** Converts byte ranges to latin1 strings, and reuses the last string if the bytes repeat. */
class RepeatedName {
  #bytes: Uint8Array = new Uint8Array();
  #start = 0;
  #end = 0;
  #name = "";

  read(bytes: Uint8Array, start: number, end: number): string {
    if (compareBytes(this.#bytes, this.#start, this.#end, bytes, start, end) !== 0) {
      this.#name = latin1FromRange(this.#bytes = bytes, this.#start = start, this.#end = end);
    }
    return this.#name;
  }
}

/** One consumer on a page. */
interface ShownConsumer {
  seen?: string;
  /** Indexes of its items in the list of pending entries. */
  readonly pending: number[];
}

interface ShownGroup {
  facts: string;
  readonly consumers: Map<string, ShownConsumer>;
}

function writeName(out: JsonWriter, name: string): JsonWriter {
  return out.string(bytesFromLatin1(name), 0, name.length).char(":");
}

class ShownGroups {
  readonly #groups = new Map<string, ShownGroup>();

  group(name: string): ShownGroup {
    let group = this.#groups.get(name);
    if (group === undefined) this.#groups.set(name, group = { facts: "", consumers: new Map() });
    return group;
  }

  consumer(group: string, name: string): ShownConsumer {
    const { consumers } = this.group(group);
    let consumer = consumers.get(name);
    if (consumer === undefined) consumers.set(name, consumer = { pending: [] });
    return consumer;
  }

  write(out: JsonWriter, pendingList: CountedBTree | undefined): void {
    const item = new Item();
    out.raw('"groups":{');
    let groupCount = 0;
    for (const [name, { facts, consumers }] of this.#groups) {
      writeName(out.raw(groupCount++ > 0 ? "," : ""), name).raw(`{${facts}"consumers":{`);
      let consumerCount = 0;
      for (const [consumer, { seen, pending }] of consumers) {
        writeName(out.raw(consumerCount++ > 0 ? "," : ""), consumer)
          .raw(seen === undefined ? "{" : `{"seen":${seen},`)
          .raw('"pending":[');
        for (let i = 0; i < pending.length && out.fits(); i++) {
          const { bytes, valueAt } = pendingList!.at(pending[i], item);
          beginRow(i > 0 ? out.char(",") : out, bytes, valueAt - ID_SIZE_BYTES)
            .number(numberAt(bytes, valueAt)).char(",")
            .number(numberAt(bytes, valueAt + NUMBER_SIZE_BYTES)).char("]");
        }
        out.raw("]}");
      }
      out.raw("}}");
    }
    out.char("}");
  }
}

function writeEntries(entries: ItemRange | undefined, out: JsonWriter): void {
  /** The distinct lists of field names, as JSON without brackets, and their numbers. */
  const fieldLists = new Map<string, number>();
  const fields = new JsonWriter();
  const strings = new StoredStrings();
  /** The field list of the previous entry, and its number. */
  let list = "";
  let fieldsIndex: number | undefined;
  out.raw('"entries":[');
  writeEach(entries, out, ({ bytes, keyAt, valueAt, end }) => {
    for (strings.end = valueAt; strings.end < end; strings.next(bytes)) {
      if (fields.length > 0) fields.char(",");
      strings.next(bytes);
      fields.string(bytes, strings.start, strings.end);
    }
    if (fieldsIndex === undefined || !fields.equals(list)) {
      fieldsIndex = fieldLists.get(list = fields.take());
      if (fieldsIndex === undefined) fieldLists.set(list, fieldsIndex = fieldLists.size);
    }
    fields.length = 0;
    beginRow(out, bytes, keyAt).number(fieldsIndex);
    for (strings.end = valueAt; strings.end < end;) {
      strings.next(bytes);
      strings.next(bytes);
      out.char(",").string(bytes, strings.start, strings.end);
    }
    out.char("]");
  });
  out.raw('],"fields":[');
  for (const [list, fieldsIndex] of fieldLists) {
    out.raw(fieldsIndex > 0 ? ",[" : "[").raw(list).char("]");
  }
  out.char("]");
}

function write(
  [entries, facts, pending]: readonly (ItemRange | undefined)[],
  out: JsonWriter,
): void {
  const groups = new ShownGroups();
  writeEntries(entries, out.char("{"));
  facts?.list.walk(facts.from, ({ bytes, keyAt, valueAt, end }, at) => {
    const reader = new StreamItemReader(latin1FromRange(bytes, keyAt, valueAt));
    const fields = new StreamItemReader(latin1FromRange(bytes, valueAt, end));
    if (reader.hasMore) {
      const group = reader.text();
      if (reader.hasMore) {
        groups.consumer(group, reader.rest().slice(1)).seen = String(fields.number());
      } else {
        const [last, read] = [fields.id(), fields.number()];
        groups.group(group).facts = `"last":"${last}","read":${read < 0 ? null : read},`;
      }
    } else {
      const [last, deleted, added] = [fields.id(), fields.id(), fields.number()];
      out.raw(`,"last":"${last}","added":${added},"deleted":"${deleted}"`);
    }
    return at + 1 < facts.to && out.fits();
  });
  const strings = new StoredStrings();
  const [groupName, consumerName] = [new RepeatedName(), new RepeatedName()];
  pending?.list.walk(pending.from, ({ bytes, keyAt, valueAt, end }, at) => {
    strings.end = keyAt;
    strings.next(bytes);
    const group = groupName.read(bytes, strings.start, strings.end);
    const consumer = consumerName.read(bytes, valueAt + 2 * NUMBER_SIZE_BYTES, end);
    groups.consumer(group, consumer).pending.push(at);
    return at + 1 < pending.to && out.fits((at - pending.from) * PENDING_LENGTH_MIN);
  });
  groups.write(out.char(","), pending?.list);
  out.char("}");
}

// ----------------------------------------------------------------------------------------- reading

function expectCount(value: unknown): number {
  if (Number.isSafeInteger(value) && value as number >= 0) return value as number;
  throw new TypeError("expected a non-negative integer");
}

function read(document: unknown, bytesOf: Quote): Pair[][] {
  const { entries = [], fields = [], last, added, deleted, groups = {}, ...others } = expectObject(
    document,
  );
  if (Object.keys(others).length > 0) throw new TypeError("unknown field in a stream");
  const textsOf = (value: unknown) =>
    expectArray(value).map((text) => {
      if (typeof text !== "string") throw new TypeError("expected a JSON string");
      return bytesOf(text);
    });
  const fieldLists = expectArray(fields).map(textsOf);
  const rows = expectArray(entries).map((row): Pair => {
    const [id, fieldsIndex, ...rest] = expectArray(row);
    const own = fieldLists[expectCount(fieldsIndex)];
    const values = textsOf(rest);
    if (own === undefined || own.length === 0 || own.length !== values.length) {
      throw new TypeError("malformed stream entry");
    }
    return [
      encodeStreamId(id),
      own.map((name, i) => lengthPrefixed(name) + lengthPrefixed(values[i])).join(""),
    ];
  });
  const facts: Pair[] = [];
  const pending: Pair[] = [];
  const byConsumer: Pair[] = [];
  if (last !== undefined) {
    facts.push([
      "",
      encodeStreamId(last) + encodeStreamId(deleted) + encodeStreamNumber(expectCount(added)),
    ]);
  }
  for (const [name, value] of Object.entries(expectObject(groups))) {
    const group = lengthPrefixed(bytesOf(name));
    const { last, read, consumers = {} } = expectObject(value);
    if (last !== undefined) {
      facts.push([
        group,
        encodeStreamId(last) + encodeStreamNumber(read === null ? -1 : expectCount(read)),
      ]);
    }
    for (const [text, json] of Object.entries(expectObject(consumers))) {
      const consumer = bytesOf(text);
      const { seen, pending: own = [] } = expectObject(json);
      if (seen !== undefined) {
        facts.push([`${group}\0${consumer}`, encodeStreamNumber(expectCount(seen))]);
      }
      for (const entry of expectArray(own)) {
        const [id, deliveredMs, deliveries] = expectArray(entry);
        const key = encodeStreamId(id);
        const numbers = encodeStreamNumber(expectCount(deliveredMs)) +
          encodeStreamNumber(expectCount(deliveries));
        pending.push([group + key, numbers + consumer]);
        byConsumer.push([group + lengthPrefixed(consumer) + key, ""]);
      }
    }
  }
  return [rows, facts, pending, byConsumer];
}

/** Returns the end of the length-prefixed string at `at`, or NaN if it does not end by `end`. */
function skipString(bytes: Uint8Array, at: number, end: number): number {
  let length = 0;
  for (let scale = 1; at < end && scale < 2 ** 35; scale *= 128) {
    const byte = bytes[at++];
    length += (byte & 127) * scale;
    if (byte < 128) return at + length <= end ? at + length : NaN;
  }
  return NaN;
}

function isItem(list: number, { bytes, keyAt, valueAt, end }: Item): boolean {
  const hasNumberAt = (offset: number) =>
    valueAt + offset + NUMBER_SIZE_BYTES <= end &&
    Number.isFinite(numberAt(bytes, valueAt + offset));
  const endsInNumberAt = (offset: number) =>
    valueAt + offset + NUMBER_SIZE_BYTES === end && hasNumberAt(offset);
  const groupEnd = skipString(bytes, keyAt, valueAt);
  switch (list) {
    case 0: {
      let at = valueAt;
      do at = skipString(bytes, skipString(bytes, at, end), end); while (at < end);
      return at === end && valueAt - keyAt === ID_SIZE_BYTES;
    }
    case 1:
      if (keyAt === valueAt) return endsInNumberAt(2 * ID_SIZE_BYTES);
      if (groupEnd === valueAt) return endsInNumberAt(ID_SIZE_BYTES);
      return bytes[groupEnd] === 0 && endsInNumberAt(0);
    case 2:
      return groupEnd + ID_SIZE_BYTES === valueAt && hasNumberAt(0) &&
        hasNumberAt(NUMBER_SIZE_BYTES);
    case 3:
      return skipString(bytes, groupEnd, valueAt) + ID_SIZE_BYTES === valueAt && valueAt === end;
    default:
      return false;
  }
}

/** Returns whether an entry is pending for a consumer in both list 2 and list 3, or in neither. */
function agree(list: number, [key, value]: Pair, lookup: Lookup): boolean {
  const reader = new StreamItemReader(key);
  const group = lengthPrefixed(reader.text());
  const consumer = list === 2 ? value.slice(2 * NUMBER_SIZE_BYTES) : reader.text();
  const id = key.slice(-ID_SIZE_BYTES);
  const isPending = lookup(2, group + id)?.slice(2 * NUMBER_SIZE_BYTES) === consumer;
  return isPending === (lookup(3, group + lengthPrefixed(consumer) + id) !== undefined);
}

export const STREAM: Layout = {
  linked: { lists: [2, 3], agree },
  paged: [1, 0, 2],
  hasKeys: true,
  slackBytes: 16,
  isItem,
  write,
  read,
};
