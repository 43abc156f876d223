// The table of modelled Redis commands. Each row has the requests to generate and their meaning.
// `../coverage_test.ts` compares the table with the frontend's command table, and
// `../against_redis_long_test.ts` compares the model with a real Redis server.

import type { ModelCommand } from "./command.ts";
import { catchFailure, type Database, type Expected, type Reply, type Words } from "./database.ts";
import { HASH_COMMANDS } from "./hashes.ts";
import { KEY_COMMANDS } from "./keys.ts";
import { LIST_COMMANDS } from "./lists.ts";
import { SET_COMMANDS } from "./sets.ts";
import { LEXICOGRAPHIC_COMMANDS, SORTED_SET_COMMANDS } from "./sorted_sets.ts";
import { CONSUMER_GROUP_COMMANDS, STREAM_COMMANDS } from "./streams.ts";
import { BITMAP_COMMANDS, STRING_COMMANDS } from "./strings.ts";

/** Commands that are used together. */
export interface CommandFamily {
  readonly commands: readonly ModelCommand[];
  /** Template that reads a complete value. */
  readonly read: string;
  /** Templates that create values. Every subset of the family includes them. */
  readonly create: readonly string[];
}

const STRINGS = { read: "GET k", create: ["SET k v"] };
const STREAMS = { read: "XRANGE k - +", create: ["XADD k newid F v"] };
const READ_SORTED_SET = "ZRANGE k 0 -1 WITHSCORES";

export const FAMILIES = {
  string: { ...STRINGS, commands: STRING_COMMANDS },
  bitmap: { ...STRINGS, commands: BITMAP_COMMANDS },
  list: { commands: LIST_COMMANDS, read: "LRANGE k 0 -1", create: ["RPUSH k v"] },
  hash: { commands: HASH_COMMANDS, read: "HGETALL k", create: ["HSET k m v"] },
  set: { commands: SET_COMMANDS, read: "SMEMBERS k", create: ["SADD k m v"] },
  zset: { commands: SORTED_SET_COMMANDS, read: READ_SORTED_SET, create: ["ZADD k n m"] },
  lex: { commands: LEXICOGRAPHIC_COMMANDS, read: READ_SORTED_SET, create: ["ZADD k 0 m"] },
  stream: { ...STREAMS, commands: STREAM_COMMANDS },
  "consumer-group": {
    ...STREAMS,
    commands: [...STREAM_COMMANDS, ...CONSUMER_GROUP_COMMANDS],
    create: [
      ...STREAMS.create,
      "XGROUP CREATE k g 0 MKSTREAM",
      "XREADGROUP GROUP g c COUNT n STREAMS k >",
    ],
  },
} as const satisfies Readonly<Record<string, CommandFamily>>;
export type Family = keyof typeof FAMILIES;

const CONTAINERS = ["XGROUP", "XINFO", "OBJECT", "MEMORY"];

/** Splits a request into its name in the frontend's table, such as `xinfo|groups`, and the rest. */
export function parseRequest(words: Words): { readonly name: string; readonly args: Words } {
  const length = CONTAINERS.includes(words[0]) ? 2 : 1;
  return { name: words.slice(0, length).join("|").toLowerCase(), args: words.slice(length) };
}

export const MODEL_COMMANDS: ReadonlyMap<string, ModelCommand> = new Map(
  [...KEY_COMMANDS, ...Object.values(FAMILIES).flatMap(({ commands }) => commands)]
    .map((row) => [parseRequest(row.templates[0].split(" ")).name, row]),
);

export function executeCommand(db: Database, words: Words): Expected {
  const { name, args } = parseRequest(words);
  return catchFailure(() => MODEL_COMMANDS.get(name)!.run(db, ...args));
}

/** Converts a server's reply to the form that the model returns. */
export function normalizeReply(words: Words, reply: unknown): Reply {
  if (reply instanceof Error) return `!${reply.message.split(" ")[0]}`;
  const { name, args } = parseRequest(words);
  const { normalize } = MODEL_COMMANDS.get(name)!;
  return normalize !== undefined && Array.isArray(reply) ? normalize(reply, args) : reply as Reply;
}
