// JSON codec for inline streams. Field names repeat across entries, so each entry refers to a
// shared field list by index:
//
//   {"entries": [["1700000000000-0", 0, "value", …], …],   ascending; values for `fields[0]`
//    "fields": [["field", …], …],
//    "last": "1700000000000-0",                            last generated ID
//    "added": 1,                                           number of entries ever added
//    "deleted": "0-0",                                     greatest deleted ID
//    "groups": {"group": {
//      "last": "1700000000000-0",                          last delivered ID
//      "read": 1,                                          entries read; null if unknown
//      "consumers": {"consumer": {
//        "seen": 1700000000123,                            time of last activity
//        "pending": [["1700000000000-0", 1700000000123, 1], …]}}}}}   ID, delivery time and count
//
// The metadata follows the entries, so that an append changes only a suffix of the JSON.

import { expectArray, expectObject, type Quote, writeByteJson } from "../base/binary_safe_json.ts";
import { type Entry, Stream } from "./stream.ts";
import { ConsumerGroup, type Pending } from "./stream_group.ts";
import { compareIds, isStreamId, type StreamId } from "./stream_id.ts";

// ---------------------------------------------------------------------------------------------
// writing

/** The distinct field lists of a stream's entries. */
class FieldLists {
  readonly all: (readonly string[])[] = [];
  /** Index of each list, by identity and by its JSON. */
  readonly #indexes = new Map<readonly string[] | string, number>();

  positionOf(fields: readonly string[]): number {
    let fieldsIndex = this.#indexes.get(fields);
    if (fieldsIndex !== undefined) return fieldsIndex;
    const text = JSON.stringify(fields);
    fieldsIndex = this.#indexes.get(text) ?? this.all.push(fields) - 1;
    this.#indexes.set(fields, fieldsIndex).set(text, fieldsIndex);
    return fieldsIndex;
  }
}

function encodePending({ id, deliveredMs, deliveries }: Pending): string {
  return `["${id}",${deliveredMs},${deliveries}]`;
}

function encodeGroup(group: ConsumerGroup, quote: Quote): string {
  const pending = Map.groupBy(group.pending.slice(), ({ consumer }) => consumer);
  const consumers = Array.from(group.seenMs, ([name, seenMs]) => {
    const own = (pending.get(name) ?? []).map(encodePending);
    return `${quote(name)}:{"seen":${seenMs},"pending":[${own.join()}]}`;
  });
  const { last, read = null } = group;
  return `{"last":"${last}","read":${read},"consumers":{${consumers.join()}}}`;
}

function encodeRows(entries: readonly Entry[], lists: FieldLists, quote: Quote): string {
  const rows = entries.map(({ id, fields, values }) => [id, lists.positionOf(fields), ...values]);
  // One `JSON.stringify` call is much faster than quoting each string separately.
  if (quote === JSON.stringify) return JSON.stringify(rows).slice(1, -1);
  return rows.map((row) =>
    `[${row.map((cell) => typeof cell === "string" ? quote(cell) : cell).join()}]`
  ).join();
}

/** Encodes a stream as JSON in a latin1 string. */
export function encodeStream(stream: Stream): string {
  const { last, added, deleted } = stream;
  const lists = new FieldLists();
  const rows = writeByteJson((quote) => encodeRows(stream.entries.slice(), lists, quote));
  const tail = writeByteJson((quote) => {
    const fields = lists.all.map((list) => `[${list.map(quote).join()}]`);
    const groups = Array.from(
      stream.groups,
      ([name, group]) => `${quote(name)}:${encodeGroup(group, quote)}`,
    );
    return `],"fields":[${fields.join()}],"last":"${last}","added":${added},"deleted":"${deleted}",` +
      `"groups":{${groups.join()}}}`;
  });
  return `{"entries":[${rows}${tail}`;
}

// ---------------------------------------------------------------------------------------------
// reading

/** Throws `TypeError` unless the condition holds. */
function check(condition: boolean): asserts condition {
  if (!condition) throw new TypeError("not a valid stream");
}

function decodeStrings(value: unknown, bytesOf: Quote): string[] {
  return expectArray(value).map((text) => {
    check(typeof text === "string");
    return bytesOf(text);
  });
}

function decodeId(value: unknown): StreamId {
  check(isStreamId(value));
  return value;
}

function decodeCount(value: unknown): number {
  check(typeof value === "number" && Number.isInteger(value) && value >= 0);
  return value;
}

function checkOrder(items: readonly { readonly id: StreamId }[]): void {
  for (let i = 1; i < items.length; i++) check(compareIds(items[i - 1].id, items[i].id) < 0);
}

function decodeGroup(value: unknown, bytesOf: Quote): ConsumerGroup {
  const { last, read, consumers } = expectObject(value);
  const pending: Pending[] = [];
  const seenMs = Object.entries(expectObject(consumers)).map(([name, value]) => {
    const { seen, pending: own } = expectObject(value);
    const consumer = bytesOf(name);
    for (const entry of expectArray(own)) {
      const [id, deliveredMs, deliveries] = expectArray(entry);
      pending.push({
        id: decodeId(id),
        consumer,
        deliveredMs: decodeCount(deliveredMs),
        deliveries: decodeCount(deliveries),
      });
    }
    return [consumer, decodeCount(seen)] as const;
  });
  pending.sort((a, b) => compareIds(a.id, b.id));
  checkOrder(pending);
  const known = read === null ? undefined : decodeCount(read);
  return new ConsumerGroup(decodeId(last), known, pending, new Map(seenMs));
}

/** Builds a stream from parsed JSON. Throws `TypeError` if it is not a valid stream. */
export function decodeStream(value: unknown, bytesOf: Quote): Stream {
  const { entries, fields, last, added, deleted, groups } = expectObject(value);
  const lists = expectArray(fields).map((list) => decodeStrings(list, bytesOf));
  const all = expectArray(entries).map((entry): Entry => {
    const [id, fieldsIndex, ...values] = expectArray(entry);
    const own = lists[decodeCount(fieldsIndex)];
    check(own !== undefined && own.length > 0 && own.length === values.length);
    return { id: decodeId(id), fields: own, values: decodeStrings(values, bytesOf) };
  });
  checkOrder(all);
  const stream = new Stream(
    all,
    new Map(
      Object.entries(expectObject(groups)).map(([name, group]) =>
        [bytesOf(name), decodeGroup(group, bytesOf)] as const
      ),
    ),
  );
  stream.last = decodeId(last);
  stream.added = decodeCount(added);
  stream.deleted = decodeId(deleted);
  check(all.length === 0 || compareIds(all[all.length - 1].id, stream.last) <= 0);
  check(stream.added >= all.length);
  return stream;
}
