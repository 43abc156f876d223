// Basic stream commands: XADD, XLEN, XRANGE, XREVRANGE, XDEL, XTRIM and XSETID. XREAD is in
// `xread.ts`; consumer groups are in `stream_groups.ts` and `stream_pending.ts`.

import { toWallTimeMs } from "../../../store/wall_time.ts";
import { syntaxError, wrongArguments } from "../../errors.ts";
import { NULL_ARRAY, OK } from "../../../redis_data/resp/reply.ts";
import { Stream } from "../../../redis_data/stream.ts";
import { compareIds, GREATEST_ID, type StreamId, ZERO_ID } from "../../../redis_data/stream_id.ts";
import { parseInteger } from "../arguments.ts";
import { type CollectionAccess, type Command, family, ONE_KEY, type PlanCall } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import { readCommand } from "./command_builders.ts";
import {
  entriesReply,
  parseId,
  rangeEnd,
  rangeStart,
  streamWriteCommand,
} from "./stream_arguments.ts";
import { nextId, parseStreamOptions } from "./stream_options.ts";
import { countInSteps, mapInSteps } from "../../../redis_data/steps.ts";
import { Cost } from "../../../redis_data/budget.ts";

function add(call: PlanCall): CollectionAccess {
  const { words } = call;
  const { trimming, needsStream, newId, end } = parseStreamOptions(call, true);
  const pairs = words.slice(end);
  if (pairs.length === 0 || pairs.length % 2 !== 0) throw wrongArguments(words[0]);
  if (newId === ZERO_ID) {
    throw new CommandError("ERR The ID specified in XADD must be greater than 0-0");
  }
  const fields = pairs.filter((_, i) => i % 2 === 0);
  const values = pairs.filter((_, i) => i % 2 === 1);
  const key = words[1];
  return {
    keys: [key],
    run: (collections, timeMs) => {
      const found = collections.find(key, "stream");
      if (found === undefined && needsStream) return null;
      const stream = found ?? new Stream();
      if (stream.last === GREATEST_ID) {
        throw new CommandError(
          "ERR The stream has exhausted the last possible ID, unable to add more items",
        );
      }
      const id = nextId(stream, newId, toWallTimeMs(timeMs, collections.wallOffsetMs(key)));
      stream.add({ id, fields, values });
      const isTrimmed = trimming !== undefined && stream.trim(trimming) > 0;
      if (found === undefined) collections.replace(key, "stream", stream);
      else collections.changed(key);
      collections.announce(key, "xadd");
      if (isTrimmed) collections.announce(key, "xtrim");
      return id;
    },
  };
}

function trim(call: PlanCall): CollectionAccess {
  const trimming = parseStreamOptions(call, false).trimming!;
  return streamWriteCommand(0, "xtrim", (stream) => {
    const count = stream.trim(trimming);
    return { reply: count, did: count > 0 };
  })(call);
}

function range(isDown: boolean): (call: PlanCall) => CollectionAccess {
  return (call) => {
    const [, , first, last, ...options] = call.words;
    const from = rangeStart(isDown ? last : first);
    const to = rangeEnd(isDown ? first : last);
    let count = Infinity;
    for (let i = 0; i < options.length; i += 2) {
      if (options[i].toUpperCase() !== "COUNT" || i + 1 === options.length) throw syntaxError();
      count = Math.max(0, parseInteger(options[i + 1]));
    }
    return readCommand("stream", [], function* (stream) {
      if (count === 0) return NULL_ARRAY;
      const found = isDown ? stream.rangeDown(from, to, count) : stream.range(from, to, count);
      return yield* entriesReply(yield* found);
    })(call);
  };
}

function setId(call: PlanCall): CollectionAccess {
  const [, , idText, ...options] = call.words;
  const id = parseId(idText);
  let added: number | undefined;
  let deleted: StreamId = ZERO_ID;
  for (let i = 0; i < options.length; i += 2) {
    const option = options[i].toUpperCase();
    const value = options[i + 1];
    if (option === "ENTRIESADDED" && value !== undefined) {
      added = parseInteger(value);
      if (added < 0) throw new CommandError("ERR entries_added must be positive");
    } else if (option === "MAXDELETEDID" && value !== undefined) {
      deleted = parseId(value);
      if (compareIds(id, deleted) < 0) {
        throw new CommandError(
          "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
        );
      }
    } else throw syntaxError();
  }
  const none = () => {
    throw new CommandError("ERR no such key");
  };
  return streamWriteCommand(none, "xsetid", (stream) => {
    const top = stream.entries.at(-1);
    if (top !== undefined && compareIds(id, top.id) < 0) {
      throw new CommandError(
        "ERR The ID specified in XSETID is smaller than the target stream top item",
      );
    }
    if (top !== undefined && added !== undefined && added < stream.entries.length) {
      throw new CommandError(
        "ERR The entries_added specified in XSETID is smaller than the target stream length",
      );
    }
    stream.last = id;
    stream.added = added ?? stream.added;
    if (deleted !== ZERO_ID) stream.deleted = deleted;
    return { reply: OK, did: true };
  })(call);
}

export const STREAM_COMMANDS: readonly Command[] = family(
  { group: "stream", keys: ONE_KEY, since: "5.0.0" },
  [
    {
      name: "xadd",
      arity: -5,
      flags: ["write", "denyoom", "fast"],
      summary: "Appends an entry to a stream and returns its ID.",
      collection: add,
    },
    {
      name: "xlen",
      arity: 2,
      flags: ["readonly", "fast"],
      summary: "Returns the number of entries in a stream.",
      collection: readCommand("stream", 0, ({ entries }) => entries.length),
    },
    {
      name: "xrange",
      arity: -4,
      flags: ["readonly"],
      summary: "Returns the entries in a range of IDs.",
      collection: range(false),
    },
    {
      name: "xrevrange",
      arity: -4,
      flags: ["readonly"],
      summary: "Returns the entries in a range of IDs, newest first.",
      collection: range(true),
    },
    {
      name: "xdel",
      arity: -3,
      flags: ["write", "fast"],
      summary: "Deletes entries and returns the number deleted.",
      collection: streamWriteCommand(0, "xdel", function* (stream, { words }) {
        const ids = yield* mapInSteps(words.slice(2), (text) => parseId(text), Cost.streamId);
        const count = yield* countInSteps(ids, (id) => stream.delete(id));
        return { reply: count, did: count > 0 };
      }),
    },
    {
      name: "xtrim",
      arity: -4,
      flags: ["write"],
      summary: "Deletes the oldest entries and returns the number deleted.",
      collection: trim,
    },
    {
      name: "xsetid",
      arity: -3,
      flags: ["write", "denyoom", "fast"],
      summary: "Sets the last ID of a stream, which new entries must exceed.",
      collection: setId,
    },
  ],
);
