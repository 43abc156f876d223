// XINFO subcommands, which describe a stream, its consumer groups and their consumers.

import { toWallTimeMs } from "../../../store/wall_time.ts";
import { MapReply, type Reply } from "../../../redis_data/resp/reply.ts";
import type { Stream } from "../../../redis_data/stream.ts";
import type { ConsumerGroup } from "../../../redis_data/stream_group.ts";
import { ZERO_ID } from "../../../redis_data/stream_id.ts";
import { parseInteger } from "../arguments.ts";
import { type CollectionAccess, type Command, family, ONE_KEY, type PlanCall } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import { readCommand } from "./command_builders.ts";
import { entriesReply, entryReply, subcommandError } from "./stream_arguments.ts";
import { mapInSteps, type Steps } from "../../../redis_data/steps.ts";
import { readRange } from "../../../redis_data/large_collections.ts";

type Pairs = readonly (readonly [string, Reply])[];

/** Returns the consumer groups, sorted bytewise by name. */
function sortedGroups({ groups }: Stream): [string, ConsumerGroup][] {
  return [...groups].sort(([a], [b]) => a < b ? -1 : 1);
}

function sharedPairs(stream: Stream, pieceLength: number): Pairs {
  const { entries, last, deleted, added } = stream;
  // Pontoon has no radix tree, so report a plausible size for tools that display it.
  const pieces = Math.ceil(entries.length / pieceLength);
  return [
    ["length", entries.length],
    ["radix-tree-keys", pieces],
    ["radix-tree-nodes", pieces + 1],
    ["last-generated-id", last],
    ["max-deleted-entry-id", deleted],
    ["entries-added", added],
    ["recorded-first-entry-id", entries.at(0)?.id ?? ZERO_ID],
  ];
}

function* consumerReply(
  group: ConsumerGroup,
  name: string,
  countMax: number,
  wallOffsetMs: number,
): Steps<Reply> {
  return new MapReply([
    ["name", name],
    ["seen-time", toWallTimeMs(group.seenMs.get(name)!, wallOffsetMs)],
    ["pel-count", group.countOf(name)],
    [
      "pending",
      (yield* group.pendingOf(name, undefined, countMax))
        .map((
          entry,
        ) => [entry.id, toWallTimeMs(entry.deliveredMs, wallOffsetMs), entry.deliveries]),
    ],
  ]);
}

function* fullGroupReply(
  stream: Stream,
  name: string,
  group: ConsumerGroup,
  countMax: number,
  wallOffsetMs: number,
): Steps<Reply> {
  const pending = yield* readRange(group.pending, 0, Math.min(countMax, group.pending.length));
  const consumers: Reply[] = [];
  for (const consumer of group.consumers) {
    consumers.push(yield* consumerReply(group, consumer, countMax, wallOffsetMs));
  }
  return new MapReply([
    ["name", name],
    ["last-delivered-id", group.last],
    ["entries-read", group.read ?? null],
    ["lag", stream.lagOf(group) ?? null],
    ["pel-count", group.pending.length],
    [
      "pending",
      pending.map((entry) => [
        entry.id,
        entry.consumer,
        toWallTimeMs(entry.deliveredMs, wallOffsetMs),
        entry.deliveries,
      ]),
    ],
    ["consumers", consumers],
  ]);
}

/** Throws the error for a missing key. */
function missing(): never {
  throw new CommandError("ERR no such key");
}

function describeStream(call: PlanCall): CollectionAccess {
  const { words: [name, key, ...options], context } = call;
  const isFull = options.length > 0;
  const isKnown = options.length === 0 || options[0].toUpperCase() === "FULL" &&
      (options.length === 1 || options.length === 3 && options[1].toUpperCase() === "COUNT");
  const count = options.length === 3 && isKnown ? parseInteger(options[2]) : 10;
  const countMax = count === 0 ? Infinity : count < 0 ? 10 : count;
  function* describe(stream: Stream, wallOffsetMs: number): Steps<Reply> {
    if (!isKnown) throw subcommandError(name);
    const { entries, groups } = stream;
    const pairs = sharedPairs(stream, context.encodings.streamPieceLength);
    if (!isFull) {
      const [first, last] = [entries.at(0), entries.at(-1)];
      return new MapReply([
        ...pairs,
        ["groups", groups.size],
        ["first-entry", first === undefined ? null : entryReply(first)],
        ["last-entry", last === undefined ? null : entryReply(last)],
      ]);
    }
    const shown = yield* readRange(entries, 0, Math.min(countMax, entries.length));
    const described: Reply[] = [];
    for (const [name, group] of sortedGroups(stream)) {
      described.push(yield* fullGroupReply(stream, name, group, countMax, wallOffsetMs));
    }
    return new MapReply([...pairs, ["entries", yield* entriesReply(shown)], ["groups", described]]);
  }
  return {
    keys: [key],
    run: (collections) =>
      describe(collections.find(key, "stream") ?? missing(), collections.wallOffsetMs(key)),
  };
}

function describeGroups(stream: Stream): Steps<Reply> {
  return mapInSteps(sortedGroups(stream), ([name, group]) =>
    new MapReply([
      ["name", name],
      ["consumers", group.seenMs.size],
      ["pending", group.pending.length],
      ["last-delivered-id", group.last],
      ["entries-read", group.read ?? null],
      ["lag", stream.lagOf(group) ?? null],
    ]));
}

function describeConsumers({ words: [, key, name] }: PlanCall): CollectionAccess {
  return {
    keys: [key],
    run: (collections, timeMs) => {
      const stream = collections.find(key, "stream") ?? missing();
      const group = stream.groups.get(name);
      if (group === undefined) {
        throw new CommandError(`NOGROUP No such consumer group '${name}' for key name '${key}'`);
      }
      return mapInSteps(group.consumers, (consumer) =>
        new MapReply([
          ["name", consumer],
          ["pending", group.countOf(consumer)],
          ["idle", Math.max(0, timeMs - group.seenMs.get(consumer)!)],
        ]));
    },
  };
}

export const STREAM_INFO_COMMANDS: readonly Command[] = family(
  { group: "stream", keys: ONE_KEY, since: "5.0.0" },
  [
    {
      name: "xinfo|stream",
      arity: -3,
      flags: ["readonly"],
      summary: "Describes a stream; with FULL, also its entries and groups.",
      collection: describeStream,
    },
    {
      name: "xinfo|groups",
      arity: 3,
      flags: ["readonly"],
      summary: "Lists the consumer groups of a stream.",
      collection: readCommand("stream", missing, describeGroups),
    },
    {
      name: "xinfo|consumers",
      arity: 4,
      flags: ["readonly"],
      summary: "Lists the consumers of a group.",
      collection: describeConsumers,
    },
  ],
);
