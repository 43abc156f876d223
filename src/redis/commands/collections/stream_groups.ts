// XGROUP, which manages the consumer groups of a stream, and XACK.

import { OK } from "../../../redis_data/resp/reply.ts";
import type { CollectionAccessor } from "../../collections/accessor.ts";
import { Stream } from "../../../redis_data/stream.ts";
import type { ConsumerGroup } from "../../../redis_data/stream_group.ts";
import { type StreamId, ZERO_ID } from "../../../redis_data/stream_id.ts";
import { parseInteger } from "../arguments.ts";
import { type CollectionAccess, type Command, family, ONE_KEY, type PlanCall } from "../command.ts";
import { CommandError } from "../../../redis_data/command_error.ts";
import type { Change } from "./command_builders.ts";
import {
  parseId,
  parseIdOrBound,
  streamWriteCommand,
  subcommandError,
} from "./stream_arguments.ts";
import {
  afterSteps,
  countInSteps,
  mapInSteps,
  type MaybeSteps,
} from "../../../redis_data/steps.ts";
import { Cost } from "../../../redis_data/budget.ts";
import type { EventName } from "../../../redis_data/events.ts";

interface Options {
  readonly makesStream: boolean;
  /** Value of ENTRIESREAD; undefined if unknown. */
  readonly read: number | undefined;
}

/** Parses the MKSTREAM and ENTRIESREAD options. Throws `CommandError`. */
function parseOptions({ words }: PlanCall): Options {
  let makesStream = false;
  let read = -1;
  for (let at = 4; at < words.length; at++) {
    const option = words[at].toUpperCase();
    if (option === "MKSTREAM" && words[0] === "xgroup|create") makesStream = true;
    else if (option === "ENTRIESREAD" && at + 1 < words.length) {
      read = parseInteger(words[++at]);
      if (read < -1) {
        throw new CommandError("ERR value for ENTRIESREAD must be positive or -1");
      }
    } else throw subcommandError(words[0]);
  }
  return { makesStream, read: read < 0 ? undefined : read };
}

/** Returns the stream under a key. Throws `CommandError` if there is none. */
function requireStream(collections: CollectionAccessor, key: string): Stream {
  const stream = collections.find(key, "stream");
  if (stream !== undefined) return stream;
  throw new CommandError(
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the " +
      "MKSTREAM option to create an empty stream automatically.",
  );
}

/** Builds a handler that modifies an existing consumer group. */
function changingGroup(
  event: EventName,
  change: (
    group: ConsumerGroup,
    call: PlanCall,
    stream: Stream,
    timeMs: number,
  ) => MaybeSteps<Change>,
): (call: PlanCall) => CollectionAccess {
  return (call) => {
    const [, key, name] = call.words;
    return {
      keys: [key],
      run: (collections, timeMs) => {
        const stream = requireStream(collections, key);
        const group = stream.groups.get(name);
        if (group === undefined) {
          throw new CommandError(`NOGROUP No such consumer group '${name}' for key name '${key}'`);
        }
        return afterSteps(change(group, call, stream, timeMs), ({ reply, did }) => {
          if (!did) return reply;
          collections.changed(key);
          collections.announce(key, event);
          return reply;
        });
      },
    };
  };
}

function create(call: PlanCall): CollectionAccess {
  const [, key, name, from] = call.words;
  const { makesStream, read } = parseOptions(call);
  return {
    keys: [key],
    run: (collections) => {
      const found = makesStream ? collections.find(key, "stream") : requireStream(collections, key);
      const last: StreamId = from === "$" ? found?.last ?? ZERO_ID : parseId(from);
      if (found?.groups.has(name)) {
        throw new CommandError("BUSYGROUP Consumer Group name already exists");
      }
      const stream = found ?? new Stream();
      stream.addGroup(name, last, read);
      if (found === undefined) collections.replace(key, "stream", stream);
      else collections.changed(key);
      collections.announce(key, "xgroup-create");
      return OK;
    },
  };
}

function setId(call: PlanCall): CollectionAccess {
  const { read } = parseOptions(call);
  return changingGroup("xgroup-setid", (group, { words: [, , , from] }, { last }) => {
    group.last = from === "$" ? last : parseIdOrBound(from);
    group.read = read;
    return { reply: OK, did: true };
  })(call);
}

function destroy({ words: [, key, name] }: PlanCall): CollectionAccess {
  return {
    keys: [key],
    run: (collections) => {
      if (!requireStream(collections, key).groups.delete(name)) return 0;
      collections.changed(key);
      collections.announce(key, "xgroup-destroy");
      return 1;
    },
  };
}

const ADMINISTERS = ["write"] as const;

export const STREAM_GROUP_COMMANDS: readonly Command[] = family(
  { group: "stream", keys: ONE_KEY, since: "5.0.0" },
  [
    {
      name: "xgroup|create",
      arity: -5,
      flags: ["write", "denyoom"],
      summary: "Creates a consumer group that reads after an ID, or only new entries with $.",
      collection: create,
    },
    {
      name: "xgroup|setid",
      arity: -5,
      flags: ADMINISTERS,
      summary: "Sets a consumer group's last delivered ID.",
      collection: setId,
    },
    {
      name: "xgroup|destroy",
      arity: 4,
      flags: ADMINISTERS,
      summary: "Removes a consumer group.",
      collection: destroy,
    },
    {
      name: "xgroup|createconsumer",
      arity: 5,
      flags: ["write", "denyoom"],
      since: "6.2.0",
      summary: "Adds a consumer to a group.",
      collection: changingGroup(
        "xgroup-createconsumer",
        ({ seenMs }, { words: [, , , consumer] }, _, timeMs) => {
          if (seenMs.has(consumer)) return { reply: 0, did: false };
          seenMs.set(consumer, timeMs);
          return { reply: 1, did: true };
        },
      ),
    },
    {
      name: "xgroup|delconsumer",
      arity: 5,
      flags: ADMINISTERS,
      summary: "Removes a consumer and returns the number of its pending entries.",
      collection: changingGroup(
        "xgroup-delconsumer",
        function* (group, { words: [, , , consumer] }) {
          const did = group.seenMs.has(consumer);
          return { reply: yield* group.removeConsumer(consumer), did };
        },
      ),
    },
    {
      name: "xack",
      arity: -4,
      flags: ["write", "fast"],
      summary: "Acknowledges pending entries and returns the number acknowledged.",
      collection: streamWriteCommand(
        0,
        undefined,
        function* (stream, { words: [, , name, ...texts] }) {
          const group = stream.groups.get(name);
          if (group === undefined) return { reply: 0, did: false };
          const ids = yield* mapInSteps(texts, (text) => parseId(text), Cost.streamId);
          const count = yield* countInSteps(ids, (id) => group.release(id));
          return { reply: count, did: count > 0, ackedCount: count };
        },
      ),
    },
  ],
);
