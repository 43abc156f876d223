// Connection commands: HELLO, AUTH, SELECT, PING, ECHO, RESET and QUIT.

import { isAuthenticated, login } from "../authorization.ts";
import type { Client } from "../client.ts";
import { closeIfTurnedAway } from "../cut_off.ts";
import { DATABASES } from "../../redis_data/databases.ts";
import { NO_AUTH, syntaxError, wrongArguments } from "../errors.ts";
import { noteName, reportMode } from "../handshake.ts";
import { MapReply, OK, type Reply, type RespVersion, Status } from "../../redis_data/resp/reply.ts";
import { REDIS_VERSION } from "../version.ts";
import { parseInteger, tryParseInt64 } from "./arguments.ts";
import { type Call, type Command, family } from "./command.ts";
import { CommandError } from "../../redis_data/command_error.ts";

/**
 * Valid client names. CLIENT LIST output is split on spaces and newlines, so names must contain
 * neither.
 */
const NAME = /^[\x21-\x7e]*$/;

/** Returns a client name after validating it. Throws `CommandError`. */
export function checkedName(name: string): string {
  if (NAME.test(name)) return name;
  throw new CommandError(
    "ERR Client names cannot contain spaces, newlines or special characters.",
  );
}

/** Names a connection, for HELLO and CLIENT SETNAME. Throws `CommandError`. */
export function setName(client: Client, name: string): void {
  client.name = checkedName(name);
  noteName(client, name);
}

function auth({ client, context, words }: Call): Reply {
  closeIfTurnedAway(context, client);
  if (words.length > 3) throw syntaxError();
  const [, first, second] = words;
  if (second === undefined && !context.access.requiresAuth()) {
    throw new CommandError(
      "ERR AUTH <password> called without any password configured for the default user. Are you sure " +
        "your configuration is correct?",
    );
  }
  login(client, context, second === undefined ? undefined : first, second ?? first);
  return OK;
}

interface HelloOptions {
  readonly user?: string;
  readonly password?: string;
  readonly name?: string;
}

function parseHelloOptions(options: readonly string[]): HelloOptions {
  let parsed: HelloOptions = {};
  for (let i = 0; i < options.length;) {
    const option = options[i].toUpperCase();
    if (option === "AUTH" && i + 2 < options.length) {
      parsed = { ...parsed, user: options[i + 1], password: options[i + 2] };
      i += 3;
    } else if (option === "SETNAME" && i + 1 < options.length) {
      parsed = { ...parsed, name: options[i + 1] };
      i += 2;
    } else throw new CommandError(`ERR Syntax error in HELLO option '${options[i]}'`);
  }
  return parsed;
}

/** Parses the arguments of HELLO. Throws `CommandError`. */
export function parseHello(words: readonly string[]): HelloOptions & { resp?: RespVersion } {
  const [, version, ...options] = words;
  let resp: RespVersion | undefined;
  if (version !== undefined) {
    if (!/^-?\d{1,18}$/.test(version)) {
      throw new CommandError("ERR Protocol version is not an integer or out of range");
    }
    if (version !== "2" && version !== "3") {
      throw new CommandError("NOPROTO unsupported protocol version");
    }
    resp = version === "2" ? 2 : 3;
  }
  return { ...parseHelloOptions(options), resp };
}

function hello(call: Call): Reply {
  const { client, context, words } = call;
  closeIfTurnedAway(context, client);
  const { resp, user, password, name } = parseHello(words);
  if (password !== undefined) login(client, context, user, password);
  if (!isAuthenticated(client, context)) {
    throw new CommandError(
      `${
        NO_AUTH.split(" ")[0]
      } HELLO must be called with the client already authenticated, otherwise the ` +
        "HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the " +
        "RESP protocol version at the same time",
    );
  }
  if (name !== undefined) setName(client, name);
  if (resp !== undefined) client.resp = resp;
  return new MapReply([
    ["server", "redis"],
    ["version", REDIS_VERSION],
    ["proto", client.resp],
    ["id", client.id],
    ["mode", reportMode(call)],
    ["role", "master"],
    ["modules", []],
  ]);
}

function quit(client: Client): Reply {
  client.isLeaving = true;
  return OK;
}

/** Parses a database number. Returns undefined if there is no such database. */
export function parseDatabase(text: string): number | undefined {
  const number = tryParseInt64(text);
  return number === undefined || number < 0 || number >= DATABASES ? undefined : Number(number);
}

/** Returns the database that SELECT names. Throws CommandError if the client cannot use it. */
export function selectedDatabase(client: Client, text: string): number {
  parseInteger(text);
  const database = parseDatabase(text);
  if (database === undefined) throw new CommandError("ERR DB index is out of range");
  if (client.isClusterMode && database !== 0) {
    throw new CommandError("ERR SELECT is not allowed in cluster mode");
  }
  return database;
}

function select({ client, words }: Call): Reply {
  selectedDatabase(client, words[1]);
  return OK;
}

const BASE = { group: "connection", since: "1.0.0" } as const;
const ALWAYS = ["noscript", "loading", "stale", "fast"] as const;

export const CONNECTION_COMMANDS: readonly Command[] = family(BASE, [
  {
    name: "ping",
    arity: -1,
    flags: ["fast"],
    summary: "Returns PONG, or the given message.",
    isPortable: true,
    isProbe: true,
    respond: ({ client, context, words }) => {
      closeIfTurnedAway(context, client);
      if (words.length > 2) throw wrongArguments("ping");
      // A subscribed RESP2 client expects the reply in the shape of a Pub/Sub message.
      if (client.resp === 2 && client.subscriptionCount > 0) return ["pong", words[1] ?? ""];
      return words[1] ?? new Status("PONG");
    },
  },
  {
    name: "echo",
    arity: 2,
    flags: ["fast"],
    summary: "Returns the given message.",
    isPortable: true,
    respond: ({ words }) => words[1],
  },
  {
    name: "auth",
    arity: -2,
    flags: [...ALWAYS, "no_auth"],
    summary: "Authenticates the connection with a bearer token.",
    isProbe: true,
    // Commands before it in a pipeline must finish with the rights that admitted them.
    steps: auth,
  },
  {
    name: "hello",
    arity: -1,
    flags: [...ALWAYS, "no_auth"],
    since: "6.0.0",
    summary: "Selects the protocol version, and optionally authenticates and names the connection.",
    isProbe: true,
    steps: hello,
  },
  {
    name: "quit",
    arity: -1,
    flags: [...ALWAYS, "no_auth"],
    immediate: true,
    summary: "Closes the connection.",
    isProbe: true,
    steps: ({ client }) => quit(client),
  },
  {
    name: "reset",
    arity: 1,
    flags: [...ALWAYS, "no_auth"],
    immediate: true,
    since: "6.2.0",
    summary: "Resets the connection to its initial state.",
    steps: ({ client, context }) => {
      client.reset();
      context.channels.leave(client, context.clock);
      context.tracking.end(client);
      context.monitors.end(client);
      return new Status("RESET");
    },
  },
  {
    name: "select",
    arity: 2,
    flags: ["loading", "stale", "fast"],
    summary: "Selects a database, from 0 to 15.",
    isProbe: true,
    respond: select,
    after: ({ client, words }) => client.database = parseDatabase(words[1]) ?? client.database,
  },
]);
