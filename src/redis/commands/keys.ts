// Commands that work on keys of any type: DEL, UNLINK, EXISTS, TOUCH, TYPE, RENAME, RENAMENX and
// COPY.

import { isCollectionMarker } from "../../store/mod.ts";
import type { Key, TxnOperation } from "../../store/types.ts";
import { prefixOfDatabase } from "../../redis_data/databases.ts";
import { syntaxError } from "../errors.ts";
import { copyLargeCollection } from "../keyspace/large_collection_transfer.ts";
import { OK, Status } from "../../redis_data/resp/reply.ts";
import { toCommandValue, typeOf } from "../values.ts";
import { parseInteger } from "./arguments.ts";
import {
  ALL_KEYS,
  type Command,
  family,
  ONE_KEY,
  type OperationPlan,
  type PlanCall,
  type ReadModifyWrite,
  type SourceRecord,
  TWO_KEYS,
} from "./command.ts";
import { getMetadata } from "../keyspace/keyspace_results.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { parseDatabase } from "./connection.ts";
import { readMany, readMetadata } from "./read_helpers.ts";

function remove({ words }: PlanCall): OperationPlan {
  return {
    operations: words.slice(1).map((key) => ({ kind: "delete", key })),
    reply: (results) =>
      results.filter((result) => result.kind === "delete" && result.deleted).length,
    divisible: true,
  };
}

/** Counts the keys that exist. A key that is named twice counts twice. */
function count({ words }: PlanCall): OperationPlan {
  const keys = words.slice(1);
  const plan = readMany(keys, (records) => records.filter((record) => record !== undefined).length);
  return { ...plan, operations: keys.map(getMetadata) };
}

/** Returns a put that stores a record's value and expiry under another key. */
function putCopy(key: Key, { value, contentType, expiry }: SourceRecord): TxnOperation {
  const put = { kind: "put", key, value: toCommandValue(value), contentType } as const;
  return expiry.kind === "none" ? put : { ...put, expiry };
}

/** Builds the handler of RENAME, or of RENAMENX if `replaces` is false. */
function rename(replaces: boolean): (call: PlanCall) => ReadModifyWrite {
  return ({ words: [, from, to] }) => ({
    keys: [from, to],
    decide: ([source, target]) => {
      if (source === undefined) throw new CommandError("ERR no such key");
      if (!replaces && target !== undefined) return { operations: [], reply: () => 0 };
      const operations: TxnOperation[] = from === to
        ? []
        : isCollectionMarker(source.value)
        ? [{ kind: "move", key: to, from }]
        : [putCopy(to, source), { kind: "delete", key: from }];
      const events = from === to ? [] : [
        { key: to, name: "new" },
        { key: from, name: "rename_from" },
        { key: to, name: "rename_to" },
      ] as const;
      return { operations, events, reply: () => replaces ? OK : 1 };
    },
  });
}

/** Returns the store keys of COPY's source and destination, which may be in different databases. */
function copyKeys([, from, to, ...options]: readonly string[], database: number): [Key, Key] {
  const at = options.findIndex((option) => option.toUpperCase() === "DB");
  const into = at < 0 ? database : parseDatabase(options[at + 1] ?? "") ?? database;
  return [prefixOfDatabase(database) + from, prefixOfDatabase(into) + to];
}

function copy({ words, client }: PlanCall, database: number): ReadModifyWrite {
  const options = words.slice(3);
  let replaces = false;
  for (let i = 0; i < options.length; i++) {
    const option = options[i].toUpperCase();
    if (option === "REPLACE") replaces = true;
    else if (option === "DB" && i + 1 < options.length) {
      parseInteger(options[++i]);
      const into = parseDatabase(options[i]);
      if (into === undefined || client.isClusterMode && into !== 0) {
        throw new CommandError("ERR DB index is out of range");
      }
    } else throw syntaxError();
  }
  const [from, to] = copyKeys(words, database);
  if (from === to) {
    throw new CommandError("ERR source and destination objects are the same");
  }
  return {
    keys: [from, to],
    decide: ([source, target], _, listsOf) => {
      if (source === undefined || (target !== undefined && !replaces)) {
        return { operations: [], reply: () => 0 };
      }
      const operation = isCollectionMarker(source.value)
        ? copyLargeCollection(to, source, listsOf(from))
        : putCopy(to, source);
      const events = [{ key: to, name: "new" }, { key: to, name: "copy_to" }] as const;
      return { operations: [operation], events, reply: () => 1 };
    },
  };
}

const BASE = { group: "generic", since: "1.0.0", keys: ALL_KEYS } as const;

function copyIn(database: number): Command {
  return {
    ...BASE,
    name: "copy",
    arity: -3,
    flags: ["write", "denyoom"],
    since: "6.2.0",
    summary: "Copies the value of a key to another key.",
    keys: TWO_KEYS,
    keysOf: (words) => copyKeys(words, database),
    sources: "first",
    inDatabase: copyIn,
    reveals: () => true,
    readModifyWrite: (call) => copy(call, database),
  };
}

export const KEY_COMMANDS: readonly Command[] = family(BASE, [
  {
    name: "del",
    arity: -2,
    flags: ["write"],
    summary: "Deletes keys and returns the number deleted.",
    operations: remove,
  },
  {
    name: "unlink",
    arity: -2,
    flags: ["write", "fast"],
    since: "4.0.0",
    summary: "Deletes keys and returns the number deleted.",
    operations: remove,
  },
  {
    name: "exists",
    arity: -2,
    flags: ["readonly", "fast"],
    summary: "Returns how many of the keys exist.",
    operations: count,
  },
  {
    name: "touch",
    arity: -2,
    flags: ["readonly", "fast"],
    since: "3.2.1",
    summary: "Returns how many of the keys exist, without modifying them.",
    operations: count,
  },
  {
    name: "type",
    arity: 2,
    flags: ["readonly", "fast"],
    summary: "Returns the type of a key's value.",
    keys: ONE_KEY,
    operations: ({ words }) => readMetadata(words[1], (record) => new Status(typeOf(record))),
  },
  {
    name: "rename",
    arity: 3,
    flags: ["write"],
    summary: "Renames a key.",
    keys: TWO_KEYS,
    reveals: () => true,
    readModifyWrite: rename(true),
  },
  {
    name: "renamenx",
    arity: 3,
    flags: ["write", "fast"],
    summary: "Renames a key if the new name does not exist.",
    keys: TWO_KEYS,
    reveals: () => true,
    readModifyWrite: rename(false),
  },
  copyIn(0),
]);
