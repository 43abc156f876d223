// Builds a stream from a Redis server's reply to `XINFO STREAM key FULL`, for the importer.

import type { ParsedReply } from "./resp/reply_parser.ts";
import { type Entry, Stream } from "./stream.ts";
import { ConsumerGroup, type Pending } from "./stream_group.ts";
import type { StreamId } from "./stream_id.ts";

/** Cap on a delivery count. `XNACK … FATAL` sets it to 2^63 - 1, which a number cannot hold. */
const DELIVERIES_MAX = 2 ** 31 - 1;

type Fields = ReadonlyMap<ParsedReply, ParsedReply>;

function parseFields(reply: ParsedReply): Fields {
  const list = reply as readonly ParsedReply[];
  const fields = new Map<ParsedReply, ParsedReply>();
  for (let i = 0; i < list.length; i += 2) fields.set(list[i], list[i + 1]);
  return fields;
}

function listIn(fields: Fields, name: string): readonly ParsedReply[] {
  return fields.get(name) as readonly ParsedReply[];
}

function parseEntry(reply: ParsedReply): Entry {
  const [id, words] = reply as [StreamId, string[]];
  return {
    id,
    fields: words.filter((_, i) => i % 2 === 0),
    values: words.filter((_, i) => i % 2 === 1),
  };
}

function parsePending(reply: ParsedReply): Pending {
  const [id, consumer, deliveredMs, deliveries] = reply as [
    StreamId,
    string | null,
    number,
    number,
  ];
  return {
    id,
    consumer: consumer ?? "",
    deliveredMs,
    deliveries: Math.min(deliveries, DELIVERIES_MAX),
  };
}

function parseGroup(fields: Fields): ConsumerGroup {
  // Redis versions before 7 do not report this field.
  const read = fields.get("entries-read") as number | null | undefined;
  const pending = listIn(fields, "pending").map(parsePending);
  const group = new ConsumerGroup(
    fields.get("last-delivered-id") as StreamId,
    read ?? undefined,
    pending,
  );
  for (const consumer of listIn(fields, "consumers").map(parseFields)) {
    group.seenMs.set(consumer.get("name") as string, Number(consumer.get("seen-time")));
  }
  // An entry that `XNACK` has released has no consumer, which Redis shows as an empty name. Such a
  // consumer is created, so that the entry stays pending and can be claimed.
  for (const { consumer } of pending) {
    if (!group.seenMs.has(consumer)) group.seenMs.set(consumer, 0);
  }
  return group;
}

/** Returns whether the stream remembers producers' message IDs, which are not imported. */
export function tracksProducers(reply: ParsedReply): boolean {
  return Number(parseFields(reply).get("pids-tracked") ?? 0) > 0;
}

export function parseXinfoStream(reply: ParsedReply): Stream {
  const fields = parseFields(reply);
  const groups = listIn(fields, "groups").map(parseFields)
    .map((group) => [group.get("name") as string, parseGroup(group)] as const);
  const stream = new Stream(listIn(fields, "entries").map(parseEntry), new Map(groups));
  stream.last = fields.get("last-generated-id") as StreamId;
  stream.added = Number(fields.get("entries-added") ?? stream.entries.length);
  stream.deleted = (fields.get("max-deleted-entry-id") ?? stream.deleted) as StreamId;
  return stream;
}
