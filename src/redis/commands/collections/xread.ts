// XREAD and XREADGROUP, including their blocking forms. Every XREAD client sees every entry, while
// the consumers of a group divide the entries among themselves (see `xreadgroup.ts`).

import type { Key } from "../../../store/types.ts";
import { KeyedReply, NULL_ARRAY, type Reply } from "../../../redis_data/resp/reply.ts";
import type { Stream } from "../../../redis_data/stream.ts";
import { GREATEST_ID, idAfter, type StreamId, ZERO_ID } from "../../../redis_data/stream_id.ts";
import type { BlockingCall, CollectionAccess, Command, PlanCall } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import { entriesReply, parseId } from "./stream_arguments.ts";
import { readForGroup } from "./xreadgroup.ts";
import {
  extractStreamKeys,
  hasBlockOption,
  parseXreadArguments,
  type StreamReadOptions,
} from "./xread_arguments.ts";

/** The ID after which each stream is read, by its index in the request. */
type Starts = Map<number, StreamId>;

/** Resolves the ID after which a stream is read. Throws `CommandError`. */
function resolveStart(stream: Stream | undefined, after: string): StreamId {
  if (after === "$") return stream?.last ?? ZERO_ID;
  if (after !== ">") return parseId(after);
  throw new CommandError(
    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
  );
}

/**
 * Reads the streams in `keys`. Records the start IDs in `starts`, so that `$` keeps its meaning on
 * a retry.
 */
function read(
  options: StreamReadOptions,
  keys: ReadonlySet<Key>,
  starts: Starts,
): CollectionAccess["run"] {
  const known = new Map(starts);
  return function* (collections) {
    const found = options.streams.flatMap(({ key, after }, i) => {
      if (!keys.has(key)) return [];
      const stream = collections.find(key, "stream");
      const start = known.get(i) ?? resolveStart(stream, after);
      starts.set(i, start);
      return stream === undefined ? [] : [{ key, stream, first: idAfter(start) }];
    });
    const replies: [Key, Reply][] = [];
    for (const { key, stream, first } of found) {
      if (first === undefined) continue;
      const entries = yield* stream.range(first, GREATEST_ID, options.countMax);
      if (entries.length > 0) replies.push([key, yield* entriesReply(entries)]);
    }
    return replies.length === 0 ? NULL_ARRAY : new KeyedReply(replies);
  };
}

function edit({ words }: PlanCall): CollectionAccess {
  const options = parseXreadArguments(words);
  const keys = new Set(options.streams.map(({ key }) => key));
  const run = options.consumer === undefined
    ? read(options, keys, new Map())
    : readForGroup(options, options.consumer, keys, false);
  return { keys: [...keys], run };
}

function blockingCall({ words }: PlanCall): BlockingCall {
  const options = parseXreadArguments(words);
  const { consumer } = options;
  const starts: Starts = new Map();
  return {
    keys: [...new Set(options.streams.map(({ key }) => key))],
    timeoutMs: options.timeoutMs ?? Infinity,
    ignoresOtherTypes: consumer === undefined,
    servesAllKeys: true,
    queue: consumer && `group ${consumer.groupName}`,
    needsKeys: consumer !== undefined,
    // Substitute the resolved start IDs, because `$` would refer to a later ID on a retry.
    words: () =>
      words.map((word, i) => starts.get(i + options.streams.length - words.length) ?? word),
    collection: (keys, hasWaited = false) => {
      const own = new Set(keys);
      const run = consumer === undefined
        ? read(options, own, starts)
        : readForGroup(options, consumer, own, hasWaited);
      return { keys, run };
    },
  };
}

/** Adds the blocking variant, which is used if the request has the BLOCK option. */
function withVariant(
  command: Command & { readonly collection: (call: PlanCall) => CollectionAccess },
): Command {
  const waiting = { ...command, blockingCall };
  return {
    ...command,
    variant: (words) => hasBlockOption(words) ? waiting : undefined,
  };
}

const BASE = {
  group: "stream",
  since: "5.0.0",
  keysOf: extractStreamKeys,
  collection: edit,
} as const;

export const STREAM_READING_COMMANDS: readonly Command[] = [
  withVariant({
    ...BASE,
    name: "xread",
    arity: -4,
    flags: ["readonly", "blocking", "movablekeys"],
    summary: "Returns the entries of streams after the given IDs, optionally blocking.",
  }),
  withVariant({
    ...BASE,
    name: "xreadgroup",
    arity: -7,
    flags: ["write", "blocking", "movablekeys"],
    summary: "Returns entries for a consumer of a group, optionally blocking.",
    consumes: true,
    reveals: () => true,
  }),
];
