// What the lists of a long stream hold, and its document, which is that of short ones (redis/structures/stream_document.ts).
//
//   0   id -> texts: field, value, field, value …
//   1   nothing -> last id | deleted id | added f64
//       group -> last id | read f64, -1: not known
//       group, name of a consumer -> seen f64, ms
//   2   group, id -> delivered f64, ms | deliveries f64 | name of a consumer
//   3   group, consumer, id: the same entries that wait for their acknowledgement
//
// An id is 16 bytes: two unsigned 64-bit numbers. A text is its length, 7 bits a byte, and its bytes; so are groups and, in
// list 3, consumers. What list 3 holds follows from list 2, so pages go without it.

import { latin1FromRange } from "../../base/bytes.ts";
import { listOf, membersOf, type Quote } from "../../base/byte_json.ts";

/** Key and value, one character per byte. */
export type Pair = readonly [key: string, value: string];

/** How the items of one content type look in documents. */
export interface Layout {
  /** The lists that pages go through, in this order. What the others hold follows from these. */
  readonly paged: readonly number[];
  /** Whether keys are what its items are found by. */
  readonly hasKeys: boolean;
  /** The most by which an item of list 0 can be longer than its text in a document. */
  readonly slackBytes: number;
  /** A document of the items given, by list; a list is missing if the page has none of its items. */
  write(pairs: readonly (readonly Pair[] | undefined)[], quote: Quote): string;
  /** The items of a parsed document, by list, in any order. Throws TypeError if it has another form. */
  read(document: unknown, bytesOf: Quote): Pair[][];
}

const ID = /^(?:0|[1-9]\d{0,19})-(?:0|[1-9]\d{0,19})$/;
const NUMBER_SIZE_BYTES = 8;
const ID_SIZE_BYTES = 2 * NUMBER_SIZE_BYTES;

const words = new DataView(new ArrayBuffer(ID_SIZE_BYTES));
const wordBytes = new Uint8Array(words.buffer);

/** `MILLISECONDS-SEQUENCE` as bytes that stand in the order of the ids. Throws TypeError if it is no id. */
export function bytesOfId(id: unknown): string {
  if (typeof id !== "string" || !ID.test(id)) throw new TypeError("no id");
  id.split("-").forEach((digits, i) => {
    const number = BigInt(digits);
    if (number >= 2n ** 64n) throw new TypeError("no id");
    words.setBigUint64(i * NUMBER_SIZE_BYTES, number);
  });
  return latin1FromRange(wordBytes, 0, ID_SIZE_BYTES);
}

export function bytesOfNumber(number: number): string {
  words.setFloat64(0, number);
  return latin1FromRange(wordBytes, 0, NUMBER_SIZE_BYTES);
}

/** A text with its length before it. */
export function sizedText(text: string): string {
  let head = "";
  let length = text.length;
  for (; length >= 128; length >>>= 7) head += String.fromCharCode(length & 127 | 128);
  return head + String.fromCharCode(length) + text;
}

/** Reads what stands in keys and values, one after the other. */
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

// --------------------------------------------------------------------------------------------- writing

/** What a page says of a consumer, ready for its document. */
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

// --------------------------------------------------------------------------------------------- reading

function countOf(value: unknown): number {
  if (Number.isSafeInteger(value) && value as number >= 0) return value as number;
  throw new TypeError("no count");
}

function read(document: unknown, bytesOf: Quote): Pair[][] {
  const { entries = [], fields = [], last, added, deleted, groups = {}, ...others } = membersOf(
    document,
  );
  if (Object.keys(others).length > 0) throw new TypeError("no stream");
  const textsOf = (value: unknown) =>
    listOf(value).map((text) => {
      if (typeof text !== "string") throw new TypeError("no text");
      return bytesOf(text);
    });
  const fieldLists = listOf(fields).map(textsOf);
  const rows = listOf(entries).map((row): Pair => {
    const [id, place, ...rest] = listOf(row);
    const own = fieldLists[countOf(place)];
    const values = textsOf(rest);
    if (own === undefined || own.length === 0 || own.length !== values.length) {
      throw new TypeError("no entry");
    }
    return [bytesOfId(id), own.map((name, i) => sizedText(name) + sizedText(values[i])).join("")];
  });
  const facts: Pair[] = [];
  const pending: Pair[] = [];
  const byConsumer: Pair[] = [];
  if (last !== undefined) {
    facts.push(["", bytesOfId(last) + bytesOfId(deleted) + bytesOfNumber(countOf(added))]);
  }
  for (const [name, value] of Object.entries(membersOf(groups))) {
    const group = sizedText(bytesOf(name));
    const { last, read, consumers = {} } = membersOf(value);
    if (last !== undefined) {
      facts.push([group, bytesOfId(last) + bytesOfNumber(read === null ? -1 : countOf(read))]);
    }
    for (const [text, held] of Object.entries(membersOf(consumers))) {
      const consumer = bytesOf(text);
      const { seen, pending: own = [] } = membersOf(held);
      if (seen !== undefined) facts.push([`${group}\0${consumer}`, bytesOfNumber(countOf(seen))]);
      for (const one of listOf(own)) {
        const [id, deliveredMs, deliveries] = listOf(one);
        const key = bytesOfId(id);
        const numbers = bytesOfNumber(countOf(deliveredMs)) + bytesOfNumber(countOf(deliveries));
        pending.push([group + key, numbers + consumer]);
        byConsumer.push([group + sizedText(consumer) + key, ""]);
      }
    }
  }
  return [rows, facts, pending, byConsumer];
}

export const STREAM: Layout = { paged: [1, 0, 2], hasKeys: true, slackBytes: 16, write, read };
