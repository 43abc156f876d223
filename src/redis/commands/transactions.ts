// The transaction commands MULTI, EXEC, DISCARD, WATCH and UNWATCH. As in Redis, a command that
// fails during EXEC does not roll back the others. Execution is in `pipeline/multi_exec.ts`.

import { REDIS_QUEUED_SIZE_BYTES_MAX } from "../../base/limits.ts";
import type { Transaction } from "../client.ts";
import {
  type Call,
  type Command,
  type CommandClient,
  family,
  type QueuedCommand,
  type StaticHandler,
} from "./command.ts";
import { prefixOfDatabase } from "../../redis_data/databases.ts";
import { OK, type Reply } from "../../redis_data/resp/reply.ts";
import { chooseExecHandler, watchedVersions } from "../pipeline/multi_exec.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { parseDatabase } from "./connection.ts";

/**
 * Minimum size charged for a queued argument, because short arguments also cost memory and time.
 */
const WORD_SIZE_BYTES_MIN = 16;

function multi({ client }: Call): Reply {
  if (client.transaction !== undefined) {
    throw new CommandError("ERR MULTI calls can not be nested");
  }
  client.transaction = {
    queued: [],
    isBroken: false,
    sizeBytes: 0,
    database: client.database,
    selects: false,
  };
  return OK;
}

function discard({ client }: Call): Reply {
  if (client.transaction === undefined) throw new CommandError("ERR DISCARD without MULTI");
  client.transaction = undefined;
  client.forgetWatched();
  return OK;
}

function exec(call: Call): StaticHandler {
  const { client } = call;
  const { transaction } = client;
  if (transaction === undefined) throw new CommandError("ERR EXEC without MULTI");
  const { isUnwatched } = client;
  const watched = new Map(client.watched);
  client.transaction = undefined;
  client.forgetWatched();
  if (transaction.isBroken || isUnwatched) {
    throw new CommandError("EXECABORT Transaction discarded because of previous errors.");
  }
  return chooseExecHandler(call, transaction.queued, watched);
}

/**
 * Marks the client's open transaction as aborted after a request was rejected, and discards it if
 * that request was EXEC. Returns the error text for the reply.
 */
export function abortMulti(client: CommandClient, name: string, message: string): string {
  if (client.transaction !== undefined) client.transaction.isBroken = true;
  if (name.toLowerCase() !== "exec") return message;
  client.transaction = undefined;
  client.forgetWatched();
  return `EXECABORT Transaction discarded because of: ${message.replace(/^ERR /, "")}`;
}

async function watch(call: Call): Promise<Reply> {
  const { client, words, database } = call;
  if (client.transaction !== undefined) {
    throw new CommandError("ERR WATCH inside MULTI is not allowed");
  }
  const keys = words.slice(1).map((key) => prefixOfDatabase(database) + key)
    .filter((key) => !client.watched.has(key));
  // Keys that are already watched were filtered out: a second WATCH must not hide a change since
  // the first.
  try {
    for (const [key, version] of await watchedVersions(call, keys)) {
      client.watched.set(key, version);
    }
  } catch (error) {
    client.isUnwatched = true;
    throw error;
  }
  return OK;
}

/** Queues a request for EXEC. Throws `CommandError` if the transaction would exceed its limits. */
export function queue(
  client: CommandClient,
  transaction: Transaction<QueuedCommand>,
  request: QueuedCommand,
): void {
  const { command, words } = request;
  transaction.sizeBytes += words.reduce(
    (sum, word) => sum + Math.max(WORD_SIZE_BYTES_MIN, word.length),
    0,
  );
  if (transaction.sizeBytes > REDIS_QUEUED_SIZE_BYTES_MAX) {
    throw new CommandError(
      `ERR the transaction exceeds the limit of ${REDIS_QUEUED_SIZE_BYTES_MAX} bytes`,
    );
  }
  transaction.queued.push(request);
  // In cluster mode, EXEC rejects a SELECT of any database but 0.
  if (command.name === "select" && !client.isClusterMode) {
    transaction.selects = true;
    transaction.database = parseDatabase(words[1]) ?? transaction.database;
  }
}

const BASE = {
  group: "transactions",
  flags: ["noscript", "loading", "stale", "fast"],
  since: "1.2.0",
  immediate: true,
} as const;

export const TRANSACTION_COMMANDS: readonly Command[] = family(BASE, [
  {
    name: "multi",
    arity: 1,
    summary: "Starts a transaction: later commands are queued until EXEC.",
    respond: multi,
  },
  {
    name: "exec",
    arity: 1,
    summary: "Executes the queued commands as one transaction.",
    findsKeys: true,
    mayWrite: true,
    choose: exec,
  },
  {
    name: "discard",
    arity: 1,
    since: "2.0.0",
    summary: "Discards the queued commands.",
    respond: discard,
  },
  {
    name: "watch",
    arity: -2,
    since: "2.2.0",
    summary: "Makes EXEC abort if any of the keys changes before it.",
    keys: { first: 1, last: -1, step: 1 },
    roles: () => ["read"],
    steps: watch,
  },
  {
    name: "unwatch",
    arity: 1,
    since: "2.2.0",
    summary: "Stops watching all keys.",
    immediate: false,
    respond: ({ client }) => {
      client.forgetWatched();
      return OK;
    },
  },
]);
