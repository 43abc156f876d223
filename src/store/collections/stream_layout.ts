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

import { latin1FromRange } from "../../base/bytes.ts";
import { expectArray, expectObject, type Quote } from "../../base/binary_safe_json.ts";

/** Key and value of an item, as latin1 strings. */
export type Pair = readonly [key: string, value: string];

/** Conversion between the item lists and the JSON of one content type. */
export interface Layout {
  /** Lists that pagination visits, in order. The other lists are derived from them. */
  readonly paged: readonly number[];
  /** Whether items are addressed by key instead of by index. */
  readonly hasKeys: boolean;
  /** Maximum amount by which an item of list 0 can exceed its size in JSON. */
  readonly slackBytes: number;
  /**
   * Renders items, grouped by list, as JSON. A list is missing if the page has none of its items.
   */
  write(pairs: readonly (readonly Pair[] | undefined)[], quote: Quote): string;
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
  id.split("-").forEach((digits, i) => {
    const number = BigInt(digits);
    if (number >= 2n ** 64n) throw new TypeError("a stream ID part exceeds 64 bits");
    words.setBigUint64(i * NUMBER_SIZE_BYTES, number);
  });
  return latin1FromRange(wordBytes, 0, ID_SIZE_BYTES);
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
    const milliseconds = words.getBigUint64(0);
    this.#word();
    return `${milliseconds}-${words.getBigUint64(0)}`;
  }

  text(): string {
    let length = 0;
    for (let scale = 1;; scale *= 128) {
      const byte = this.#bytes.charCodeAt(this.#at++);
      length += (byte & 127) * scale;
      if (byte < 128) break;
    }
    this.#at += length;
    return this.#bytes.slice(this.#at - length, this.#at);
  }

  rest(): string {
    return this.#bytes.slice(this.#at);
  }
}

// ----------------------------------------------------------------------------------------- writing

/** JSON fragments of one consumer on a page. */
interface ShownConsumer {
  seen?: string;
  readonly pending: string[];
}

interface ShownGroup {
  facts: string;
  readonly consumers: Map<string, ShownConsumer>;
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

  document(quote: Quote): string {
    const groups = Array.from(this.#groups, ([name, { facts, consumers }]) => {
      const own = Array.from(
        consumers,
        ([consumer, { seen, pending }]) =>
          `${quote(consumer)}:{${
            seen === undefined ? "" : `"seen":${seen},`
          }"pending":[${pending.join()}]}`,
      );
      return `${quote(name)}:{${facts}"consumers":{${own.join()}}}`;
    });
    return `"groups":{${groups.join()}}`;
  }
}

function entriesDocument(entries: readonly Pair[], quote: Quote): string {
  const fieldLists = new Map<string, number>();
  const rows = entries.map(([key, value]) => {
    const texts = new StreamItemReader(value);
    const [fields, values]: [string[], string[]] = [[], []];
    while (texts.hasMore) {
      fields.push(quote(texts.text()));
      values.push(quote(texts.text()));
    }
    const list = `[${fields.join()}]`;
    const place = fieldLists.get(list) ?? fieldLists.size;
    fieldLists.set(list, place);
    return `[${[`"${new StreamItemReader(key).id()}"`, place, ...values].join()}]`;
  });
  return `"entries":[${rows.join()}],"fields":[${[...fieldLists.keys()].join()}]`;
}

function write(
  [entries = [], facts = [], pending = []]: readonly (readonly Pair[] | undefined)[],
  quote: Quote,
): string {
  const groups = new ShownGroups();
  const members = [entriesDocument(entries, quote)];
  for (const [key, value] of facts) {
    const place = new StreamItemReader(key);
    const held = new StreamItemReader(value);
    if (!place.hasMore) {
      const [last, deleted, added] = [held.id(), held.id(), held.number()];
      members.push(`"last":"${last}","added":${added},"deleted":"${deleted}"`);
      continue;
    }
    const group = place.text();
    if (place.hasMore) groups.consumer(group, place.rest().slice(1)).seen = String(held.number());
    else {
      const [last, read] = [held.id(), held.number()];
      groups.group(group).facts = `"last":"${last}","read":${read < 0 ? null : read},`;
    }
  }
  for (const [key, value] of pending) {
    const place = new StreamItemReader(key);
    const held = new StreamItemReader(value);
    const [group, id] = [place.text(), place.id()];
    const [delivered, deliveries] = [held.number(), held.number()];
    groups.consumer(group, held.rest()).pending.push(`["${id}",${delivered},${deliveries}]`);
  }
  return `{${[...members, groups.document(quote)].join()}}`;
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
    const [id, place, ...rest] = expectArray(row);
    const own = fieldLists[expectCount(place)];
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
    for (const [text, held] of Object.entries(expectObject(consumers))) {
      const consumer = bytesOf(text);
      const { seen, pending: own = [] } = expectObject(held);
      if (seen !== undefined) {
        facts.push([`${group}\0${consumer}`, encodeStreamNumber(expectCount(seen))]);
      }
      for (const one of expectArray(own)) {
        const [id, deliveredMs, deliveries] = expectArray(one);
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

export const STREAM: Layout = { paged: [1, 0, 2], hasKeys: true, slackBytes: 16, write, read };
