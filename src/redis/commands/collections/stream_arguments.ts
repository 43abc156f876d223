// Helpers that the stream commands share: ID and range parsing, entry replies, and stream and group
// lookup.

import type { Key } from "../../../store/types.ts";
import type { Reply } from "../../../redis_data/resp/reply.ts";
import type { CollectionAccessor } from "../../collections/accessor.ts";
import type { Entry, Stream } from "../../../redis_data/stream.ts";
import type { ConsumerGroup } from "../../../redis_data/stream_group.ts";
import {
  GREATEST_ID,
  GREATEST_SEQUENCE,
  idAfter,
  idBefore,
  parseStreamId,
  type StreamId,
  ZERO_ID,
} from "../../../redis_data/stream_id.ts";
import type { CollectionAccess, PlanCall } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import { Cost, spend } from "../../../redis_data/budget.ts";
import { afterSteps, mapInSteps, type MaybeSteps, type Steps } from "../../../redis_data/steps.ts";
import type { Change } from "./command_builders.ts";
import { REDIS_DELIVERIES_MAX, TXN_SIZE_BYTES_MAX } from "../../../base/limits.ts";
import type { EventName } from "../../../redis_data/events.ts";

/** Parses a stream ID; `sequence` is the default sequence number. Throws `CommandError`. */
export function parseId(text: string, sequence?: string): StreamId {
  const id = parseStreamId(text, sequence);
  if (id !== undefined) return id;
  throw new CommandError("ERR Invalid stream ID specified as stream command argument");
}

/** Parses a stream ID, where `-` is the smallest ID and `+` the greatest. */
export function parseIdOrBound(text: string, sequence?: string): StreamId {
  return text === "-" ? ZERO_ID : text === "+" ? GREATEST_ID : parseId(text, sequence);
}

/**
 * Returns the first ID of a range. The prefix `(` makes the bound exclusive. Throws `CommandError`.
 */
export function rangeStart(text: string): StreamId {
  const excludes = text.length > 1 && text.startsWith("(");
  const id = excludes ? idAfter(parseId(text.slice(1))) : parseIdOrBound(text);
  if (id === undefined) throw new CommandError("ERR invalid start ID for the interval");
  return id;
}

/** Returns the last ID of a range. See {@linkcode rangeStart}. */
export function rangeEnd(text: string): StreamId {
  const excludes = text.length > 1 && text.startsWith("(");
  const id = excludes
    ? idBefore(parseId(text.slice(1), GREATEST_SEQUENCE))
    : parseIdOrBound(text, GREATEST_SEQUENCE);
  if (id === undefined) throw new CommandError("ERR invalid end ID for the interval");
  return id;
}

export function entryReply({ id, fields, values }: Entry): Reply {
  spend(2 * (fields.length + 1) * Cost.element);
  const pairs: string[] = [];
  for (let i = 0; i < fields.length; i++) pairs.push(fields[i], values[i]);
  return [id, pairs];
}

export function entriesReply(entries: readonly Entry[]): Steps<Reply[]> {
  return mapInSteps(entries, entryReply);
}

/** Size of the two edits that make an entry pending, without the names that both repeat. */
const DELIVERY_SIZE_BYTES = 80;

/**
 * Returns how many entries one command may assign to a consumer, so that one log entry holds them.
 */
export function countDeliveriesMax(group: string, consumer: string): number {
  const sizeBytes = DELIVERY_SIZE_BYTES + 2 * (group.length + consumer.length);
  return Math.max(
    1,
    Math.min(REDIS_DELIVERIES_MAX, Math.floor(TXN_SIZE_BYTES_MAX / 1.25 / sizeBytes)),
  );
}

/** Builds the error for a subcommand with surplus or unknown arguments. */
export function subcommandError(name: string): CommandError {
  const [container, own] = name.split("|");
  return new CommandError(
    `ERR unknown subcommand or wrong number of arguments for '${own}'. Try ${container.toUpperCase()} HELP.`,
  );
}

/**
 * Builds a handler that modifies the stream under the first key. The reply is `none` if the key is
 * absent. A modification announces `event`, if there is one.
 */
export function streamWriteCommand(
  none: Reply | ((call: PlanCall) => Reply),
  event: EventName | undefined,
  change: (stream: Stream, call: PlanCall, timeMs: number) => MaybeSteps<Change>,
): (call: PlanCall) => CollectionAccess {
  return (call) => {
    const key = call.words[1];
    return {
      keys: [key],
      run: (collections, timeMs) => {
        const stream = collections.find(key, "stream");
        if (stream === undefined) return typeof none === "function" ? none(call) : none;
        return afterSteps(change(stream, call, timeMs), ({ reply, did, ackedCount }) => {
          if (did) collections.changed(key, ackedCount);
          if (did && event !== undefined) collections.announce(key, event);
          return reply;
        });
      },
    };
  };
}

/** Returns a consumer group and its stream. Throws NOGROUP if either is missing. */
export function requireGroup(
  collections: CollectionAccessor,
  key: Key,
  name: string,
  where = "",
): { stream: Stream; group: ConsumerGroup } {
  const stream = collections.find(key, "stream");
  const group = stream?.groups.get(name);
  if (stream !== undefined && group !== undefined) return { stream, group };
  throw new CommandError(`NOGROUP No such key '${key}' or consumer group '${name}'${where}`);
}
