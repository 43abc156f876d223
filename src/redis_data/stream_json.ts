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

import { listOf, membersOf, type Quote, writeByteJson } from "../base/binary_safe_json.ts";
import { type Entry, Stream } from "./stream.ts";
import { ConsumerGroup, type Pending } from "./stream_group.ts";
import { compareIds, isStreamId, type StreamId } from "./stream_id.ts";

// --------------------------------------------------------------------------------------------- writing

/** The distinct field lists of a stream's entries. */
class FieldLists {
  readonly all: (readonly string[])[] = [];
  /** Index of each list, by identity and by its JSON. */
  readonly #places = new Map<readonly string[] | string, number>();

  placeOf(fields: readonly string[]): number {
    let place = this.#places.get(fields);
    if (place !== undefined) return place;
    const text = JSON.stringify(fields);
    place = this.#places.get(text) ?? this.all.push(fields) - 1;
    this.#places.set(fields, place).set(text, place);
    return place;
  }
}

function pendingDocument({ id, deliveredMs, deliveries }: Pending): string {
  return `["${id}",${deliveredMs},${deliveries}]`;
}

function groupDocument(group: ConsumerGroup, quote: Quote): string {
  const pending = Map.groupBy(group.pending.slice(), ({ consumer }) => consumer);
  const consumers = Array.from(group.seenMs, ([name, seenMs]) => {
    const own = (pending.get(name) ?? []).map(pendingDocument);
    return `${quote(name)}:{"seen":${seenMs},"pending":[${own.join()}]}`;
  });
  const { last, read = null } = group;
  return `{"last":"${last}","read":${read},"consumers":{${consumers.join()}}}`;
}

function rowsOf(entries: readonly Entry[], lists: FieldLists, quote: Quote): string {
  const rows = entries.map(({ id, fields, values }) => [id, lists.placeOf(fields), ...values]);
  // One `JSON.stringify` call is much faster than quoting each string separately.
  if (quote === JSON.stringify) return JSON.stringify(rows).slice(1, -1);
  return rows.map((row) =>
    `[${row.map((one) => typeof one === "string" ? quote(one) : one).join()}]`
  ).join();
}

/** Encodes a stream as JSON in a latin1 string. */
export function streamDocument(stream: Stream): string {
  const { last, added, deleted } = stream;
  const lists = new FieldLists();
  const rows = writeByteJson((quote) => rowsOf(stream.entries.slice(), lists, quote));
  const tail = writeByteJson((quote) => {
    const fields = lists.all.map((list) => `[${list.map(quote).join()}]`);
    const groups = Array.from(
      stream.groups,
      ([name, group]) => `${quote(name)}:${groupDocument(group, quote)}`,
    );
    return `],"fields":[${fields.join()}],"last":"${last}","added":${added},"deleted":"${deleted}",` +
      `"groups":{${groups.join()}}}`;
  });
  return `{"entries":[${rows}${tail}`;
}

// --------------------------------------------------------------------------------------------- reading

/** Throws `TypeError` unless the condition holds. */
function check(condition: boolean): asserts condition {
  if (!condition) throw new TypeError("not a valid stream");
}

function textsOf(value: unknown, bytesOf: Quote): string[] {
  return listOf(value).map((text) => {
    check(typeof text === "string");
    return bytesOf(text);
  });
}

function idOf(value: unknown): StreamId {
  check(isStreamId(value));
  return value;
}

function countOf(value: unknown): number {
  check(typeof value === "number" && Number.isInteger(value) && value >= 0);
  return value;
}

function checkOrder(items: readonly { readonly id: StreamId }[]): void {
  for (let i = 1; i < items.length; i++) check(compareIds(items[i - 1].id, items[i].id) < 0);
}

function groupOf(value: unknown, bytesOf: Quote): ConsumerGroup {
  const { last, read, consumers } = membersOf(value);
  const pending: Pending[] = [];
  const seenMs = Object.entries(membersOf(consumers)).map(([name, value]) => {
    const { seen, pending: own } = membersOf(value);
    const consumer = bytesOf(name);
    for (const one of listOf(own)) {
      const [id, deliveredMs, deliveries] = listOf(one);
      pending.push({
        id: idOf(id),
        consumer,
        deliveredMs: countOf(deliveredMs),
        deliveries: countOf(deliveries),
      });
    }
    return [consumer, countOf(seen)] as const;
  });
  pending.sort((a, b) => compareIds(a.id, b.id));
  checkOrder(pending);
  const known = read === null ? undefined : countOf(read);
  return new ConsumerGroup(idOf(last), known, pending, new Map(seenMs));
}

/** Builds a stream from parsed JSON. Throws `TypeError` if it is not a valid stream. */
export function streamOf(value: unknown, bytesOf: Quote): Stream {
  const { entries, fields, last, added, deleted, groups } = membersOf(value);
  const lists = listOf(fields).map((list) => textsOf(list, bytesOf));
  const all = listOf(entries).map((entry): Entry => {
    const [id, place, ...values] = listOf(entry);
    const own = lists[countOf(place)];
    check(own !== undefined && own.length > 0 && own.length === values.length);
    return { id: idOf(id), fields: own, values: textsOf(values, bytesOf) };
  });
  checkOrder(all);
  const stream = new Stream(
    all,
    new Map(
      Object.entries(membersOf(groups)).map(([name, group]) =>
        [bytesOf(name), groupOf(group, bytesOf)] as const
      ),
    ),
  );
  stream.last = idOf(last);
  stream.added = countOf(added);
  stream.deleted = idOf(deleted);
  check(all.length === 0 || compareIds(all[all.length - 1].id, stream.last) <= 0);
  check(stream.added >= all.length);
  return stream;
}
