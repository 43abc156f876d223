// The command table: looks up a request's command and checks its arity and size. Unknown commands
// get the same errors as in Redis.

import { wrongArguments } from "../errors.ts";
import { BIT_FIELD_COMMANDS } from "./bit_fields.ts";
import { BIT_COMMANDS } from "./bitmaps.ts";
import { CLIENT_COMMANDS } from "./clients.ts";
import { CLUSTER_COMMANDS } from "./cluster.ts";
import type { Command, CommandTable, ResolvedCommand } from "./command.ts";
import { extractKeys } from "./command_info.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { LCS_COMMANDS } from "./lcs.ts";
import { CONNECTION_COMMANDS } from "./connection.ts";
import { DUMP_COMMANDS } from "./dump.ts";
import { EXPIRY_COMMANDS } from "./expiry.ts";
import { FUNCTION_COMMANDS } from "./functions.ts";
import { HYPERLOGLOG_COMMANDS } from "./hyperloglog.ts";
import { INTROSPECTION_COMMANDS } from "./introspection.ts";
import { KEY_COMMANDS } from "./keys.ts";
import { KEYSPACE_COMMANDS } from "./keyspace.ts";
import { NUMBER_COMMANDS } from "./numbers.ts";
import { OBJECT_COMMANDS } from "./object.ts";
import { Status } from "../../redis_data/resp/reply.ts";
import { PUBSUB_COMMANDS } from "./pubsub.ts";
import { SCRIPTING_COMMANDS } from "./scripting.ts";
import { SENTINEL_COMMANDS } from "./sentinel.ts";
import { SERVER_COMMANDS } from "./server.ts";
import { SLOWLOG_COMMANDS } from "./slowlog.ts";
import { STRING_COMMANDS } from "./strings.ts";
import { COLLECTION_COMMANDS } from "./collections/mod.ts";
import { TRACKING_COMMANDS } from "./tracking.ts";
import { TRANSACTION_COMMANDS } from "./transactions.ts";
import { REDIS_KEYS_SIZE_BYTES_MAX, REDIS_WORDS_MAX, TXN_COMPARES_MAX } from "../../base/limits.ts";

/** Maximum number of characters of an unknown command or its arguments that the error echoes. */
const SHOWN_LENGTH_MAX = 128;

/** Commands by lowercase name. `config|get` is the GET subcommand of CONFIG. */
const COMMANDS: ReadonlyMap<string, Command> = new Map(
  [
    ...CONNECTION_COMMANDS,
    ...CLIENT_COMMANDS,
    ...TRACKING_COMMANDS,
    ...SERVER_COMMANDS,
    ...SLOWLOG_COMMANDS,
    ...INTROSPECTION_COMMANDS,
    ...CLUSTER_COMMANDS,
    ...SENTINEL_COMMANDS,
    ...STRING_COMMANDS,
    ...BIT_COMMANDS,
    ...BIT_FIELD_COMMANDS,
    ...HYPERLOGLOG_COMMANDS,
    ...LCS_COMMANDS,
    ...NUMBER_COMMANDS,
    ...EXPIRY_COMMANDS,
    ...KEY_COMMANDS,
    ...DUMP_COMMANDS,
    ...COLLECTION_COMMANDS,
    ...OBJECT_COMMANDS,
    ...KEYSPACE_COMMANDS,
    ...TRANSACTION_COMMANDS,
    ...SCRIPTING_COMMANDS,
    ...FUNCTION_COMMANDS,
    ...PUBSUB_COMMANDS,
  ].map((command) => [command.name, command]),
);

/** Names of the commands that require a subcommand. */
const CONTAINERS: ReadonlySet<string> = new Set(
  [...COMMANDS.keys()].filter((name) => name.includes("|")).map((name) => name.split("|")[0]),
);

/**
 * Top-level commands by lowercase and uppercase name, so that most lookups need no case conversion.
 */
const AS_WRITTEN = new Map(
  [...COMMANDS].filter(([name]) => !CONTAINERS.has(name) && !name.includes("|"))
    .flatMap(([name, command]) => [[name, command], [name.toUpperCase(), command]] as const),
);

function hasArity({ arity }: Command, count: number): boolean {
  return arity < 0 ? count >= -arity : count === arity;
}

function peek([name, subcommand = ""]: readonly string[]): Command | undefined {
  const command = AS_WRITTEN.get(name);
  if (command !== undefined) return command;
  const lower = name.toLowerCase();
  return COMMANDS.get(CONTAINERS.has(lower) ? `${lower}|${subcommand.toLowerCase()}` : lower);
}

/** Looks up and validates the command of a request. Throws `CommandError`. */
function find(request: readonly string[]): ResolvedCommand {
  let command = AS_WRITTEN.get(request[0]);
  let words = request;
  if (command === undefined) {
    const name = request[0].toLowerCase();
    if (CONTAINERS.has(name) && request.length > 1) {
      command = COMMANDS.get(`${name}|${request[1].toLowerCase()}`) ?? helpFor(name, request[1]);
      if (command === undefined) {
        const shown = request[1].slice(0, SHOWN_LENGTH_MAX);
        throw new CommandError(
          `ERR unknown subcommand '${shown}'. Try ${name.toUpperCase()} HELP.`,
        );
      }
      words = request.slice(1);
    } else {
      command = name.includes("|") ? undefined : COMMANDS.get(name);
      if (command === undefined) throw unknownCommand(request, name);
    }
  }
  if (!hasArity(command, request.length)) throw wrongArguments(command.name);
  checkRequestSize(command, words);
  // `with` takes several times as long.
  const named = words.slice();
  named[0] = command.name;
  return { command: command.variant?.(words) ?? command, words: named };
}

/**
 * Bounds the work before a command runs: parsing its arguments, and routing and checking its keys.
 */
function checkRequestSize(command: Command, words: readonly string[]): void {
  if (words.length > REDIS_WORDS_MAX) throw exceeds(`${REDIS_WORDS_MAX} arguments`);
  if (words.length <= TXN_COMPARES_MAX && sumLengths(words) <= REDIS_KEYS_SIZE_BYTES_MAX) return;
  const keys = extractKeys(command, words);
  if (sumLengths(keys) > REDIS_KEYS_SIZE_BYTES_MAX) {
    throw exceeds(`${REDIS_KEYS_SIZE_BYTES_MAX} bytes of keys`);
  }
  // MGET, DEL and similar commands are split into batches. A script's keys are counted as it reads
  // them.
  const isAtomic = !("operations" in command) && command.group !== "scripting";
  if (isAtomic && keys.length > TXN_COMPARES_MAX) throw exceeds(`${TXN_COMPARES_MAX} keys`);
}

function exceeds(limit: string): CommandError {
  return new CommandError(`ERR the command exceeds the limit of ${limit}`);
}

function sumLengths(texts: readonly string[]): number {
  let sum = 0;
  for (const text of texts) sum += text.length;
  return sum;
}

/**
 * Builds the HELP subcommand of a container command. Returns undefined for any other subcommand.
 */
function helpFor(container: string, requested: string): Command | undefined {
  if (requested.toLowerCase() !== "help") return undefined;
  const own = [...COMMANDS.values()].filter(({ name }) => name.startsWith(`${container}|`));
  const lines = own.flatMap(({ name, summary }) => [
    name.slice(container.length + 1).toUpperCase(),
    `    ${summary}`,
  ]);
  return {
    name: `${container}|help`,
    arity: 2,
    flags: ["loading", "stale"],
    group: "server",
    since: "5.0.0",
    summary: "Describes the subcommands.",
    respond: () =>
      [
        `${container.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
        ...lines,
      ]
        .map((line) => new Status(line)),
  };
}

function unknownCommand([name, ...rest]: readonly string[], lower: string): CommandError {
  if (CONTAINERS.has(lower)) return wrongArguments(lower);
  let shown = "";
  for (const argument of rest) {
    if (shown.length >= SHOWN_LENGTH_MAX) break;
    shown += `'${argument.slice(0, SHOWN_LENGTH_MAX - shown.length)}' `;
  }
  return new CommandError(
    `ERR unknown command '${name.slice(0, SHOWN_LENGTH_MAX)}', with args beginning with: ${shown}`,
  );
}

export const COMMAND_TABLE: CommandTable = {
  find,
  peek,
  all: () => COMMANDS.values(),
  named: (name) => {
    const command = COMMANDS.get(name);
    if (command !== undefined) return command;
    const [container, subcommand = ""] = name.split("|", 2);
    const isHelp = CONTAINERS.has(container) && name === `${container}|help`;
    return isHelp ? helpFor(container, subcommand) : undefined;
  },
  isContainer: (name) => CONTAINERS.has(name),
};
