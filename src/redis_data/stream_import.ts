// Builds a stream from a Redis server's reply to `XINFO STREAM key FULL`, for the importer.

import type { Received } from "./resp/reply_parser.ts";
import { type Entry, Stream } from "./stream.ts";
import { ConsumerGroup, type Pending } from "./stream_group.ts";
import type { StreamId } from "./stream_id.ts";

type Fields = ReadonlyMap<Received, Received>;

function fieldsOf(reply: Received): Fields {
  const list = reply as readonly Received[];
  const fields = new Map<Received, Received>();
  for (let i = 0; i < list.length; i += 2) fields.set(list[i], list[i + 1]);
  return fields;
}

function listIn(fields: Fields, name: string): readonly Received[] {
  return fields.get(name) as readonly Received[];
}

function entryOf(reply: Received): Entry {
  const [id, words] = reply as [StreamId, string[]];
  return {
    id,
    fields: words.filter((_, i) => i % 2 === 0),
    values: words.filter((_, i) => i % 2 === 1),
  };
}

function pendingOf(reply: Received): Pending {
  const [id, consumer, deliveredMs, deliveries] = reply as [StreamId, string, number, number];
  return { id, consumer, deliveredMs, deliveries };
}

function groupOf(fields: Fields): ConsumerGroup {
  // Redis versions before 7 do not report this field.
  const read = fields.get("entries-read") as number | null | undefined;
  const pending = listIn(fields, "pending").map(pendingOf);
  const group = new ConsumerGroup(
    fields.get("last-delivered-id") as StreamId,
    read ?? undefined,
    pending,
  );
  for (const consumer of listIn(fields, "consumers").map(fieldsOf)) {
    group.seenMs.set(consumer.get("name") as string, Number(consumer.get("seen-time")));
  }
  return group;
}

export function streamFrom(reply: Received): Stream {
  const fields = fieldsOf(reply);
  const groups = listIn(fields, "groups").map(fieldsOf)
    .map((group) => [group.get("name") as string, groupOf(group)] as const);
  const stream = new Stream(listIn(fields, "entries").map(entryOf), new Map(groups));
  stream.last = fields.get("last-generated-id") as StreamId;
  stream.added = Number(fields.get("entries-added") ?? stream.entries.length);
  stream.deleted = (fields.get("max-deleted-entry-id") ?? stream.deleted) as StreamId;
  return stream;
}
