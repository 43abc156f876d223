// COMMAND and its subcommands, which describe the command table. Cluster-aware clients use them to
// route requests.

import { compileMatcher } from "../glob.ts";
import { MapReply, type Reply, SetReply, Status } from "../../redis_data/resp/reply.ts";
import { type Call, type Command, type CommandTable, family } from "./command.ts";
import { extractKeys } from "./command_info.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { Cost, spend } from "../../redis_data/budget.ts";

/** ACL category of each command group whose name differs from the group's; null if it has none. */
const CATEGORY_NAMES: Partial<Record<Command["group"], string | null>> = {
  generic: "keyspace",
  server: null,
  cluster: null,
  sentinel: null,
  "sorted-set": "sortedset",
  transactions: "transaction",
};

/**
 * The commands whose categories in Redis do not follow from their group and flags here. The flags
 * decide which role a token needs, so they are not always those of Redis.
 */
const CATEGORIES: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    "admin dangerous slow": "config|get module|list",
    "admin dangerous fast": "lastsave role",
    "admin dangerous connection slow": "client|no-evict",
    "connection fast": "asking readonly readwrite",
    "connection slow": "client|help command command|count command|docs command|getkeys " +
      "command|help command|info command|list wait",
    "dangerous slow": "info",
    "keyspace slow": "object|help",
    "read fast": "lolwut",
    "read slow": "memory|usage",
    "read keyspace fast": "dbsize",
    "read keyspace dangerous slow": "keys",
    "read set sortedset list dangerous slow": "sort_ro",
    "scripting slow": "eval_ro evalsha_ro fcall_ro function|help script|help",
    "slow": "cluster|countkeysinslot cluster|getkeysinslot",
    "stream slow": "xgroup|help xinfo|help",
    "transaction slow": "exec",
    "write keyspace dangerous slow": "flushall flushdb restore",
    "write set sortedset list dangerous slow": "sort",
    "write sortedset blocking fast": "bzpopmax bzpopmin",
  }).flatMap(([categories, names]) =>
    names.split(" ").map((name) => [name, categories.split(" ")])
  ),
);

/** Returns the ACL categories of a command or container, without the `@`. */
function listCategories(table: CommandTable, name: string): readonly string[] {
  const listed = CATEGORIES.get(name);
  const command = table.named(name);
  if (listed !== undefined || command === undefined) return listed ?? ["slow"];
  const { flags, group } = command;
  const own = CATEGORY_NAMES[group];
  const names = [];
  if (flags.includes("write")) names.push("write");
  if (flags.includes("readonly")) names.push("read");
  if (own !== null) names.push(own ?? group);
  if (flags.includes("admin")) names.push("admin", "dangerous");
  if (flags.includes("blocking")) names.push("blocking");
  names.push(flags.includes("fast") ? "fast" : "slow");
  return names;
}

function describeCategories(table: CommandTable, name: string): Reply {
  return new SetReply(listCategories(table, name).map((category) => new Status(`@${category}`)));
}

/** The units of work of describing one command. */
const DESCRIPTION_COST = 20 * Cost.key;

/**
 * Redis command tips: the nodes to which a cluster-aware client sends a command, and how it merges
 * the replies.
 */
const POLICIES: Readonly<Record<string, readonly [request: string, response?: string]>> = {
  "config|set": ["all_nodes", "all_succeeded"],
  "script|exists": ["all_shards", "agg_logical_and"],
  "script|flush": ["all_nodes", "all_succeeded"],
  "script|load": ["all_nodes", "all_succeeded"],
  dbsize: ["all_shards", "agg_sum"],
  del: ["multi_shard", "agg_sum"],
  exists: ["multi_shard", "agg_sum"],
  flushall: ["all_shards", "all_succeeded"],
  flushdb: ["all_shards", "all_succeeded"],
  info: ["all_shards", "special"],
  keys: ["all_shards"],
  mget: ["multi_shard"],
  mset: ["multi_shard", "all_succeeded"],
  msetnx: ["multi_shard", "agg_min"],
  ping: ["all_shards", "all_succeeded"],
  randomkey: ["all_shards"],
  scan: ["special"],
  touch: ["multi_shard", "agg_sum"],
  unlink: ["multi_shard", "agg_sum"],
  wait: ["all_shards", "agg_min"],
};

function buildTips({ name }: Command): string[] {
  const [request, response] = POLICIES[name] ?? [];
  const tips = [];
  if (request !== undefined) tips.push(`request_policy:${request}`);
  if (response !== undefined) tips.push(`response_policy:${response}`);
  return tips;
}

function buildKeySpecs({ flags }: Command, first: number, last: number, step: number): Reply {
  const uses = flags.includes("write") ? ["RW", "access", "update"] : ["RO", "access"];
  return new SetReply([
    new MapReply([
      ["flags", new SetReply(uses.map((use) => new Status(use)))],
      [
        "begin_search",
        new MapReply([["type", "index"], ["spec", new MapReply([["index", first]])]]),
      ],
      [
        "find_keys",
        new MapReply([
          ["type", "range"],
          [
            "spec",
            new MapReply([
              ["lastkey", last < 0 ? last : last - first],
              ["keystep", step],
              ["limit", 0],
            ]),
          ],
        ]),
      ],
    ]),
  ]);
}

/**
 * Builds the COMMAND INFO entry of a command. A subcommand's key positions count from the
 * container's name.
 */
function describeCommand(table: CommandTable, command: Command): Reply {
  spend(DESCRIPTION_COST);
  const { name, arity, flags, keys } = command;
  const shift = name.includes("|") ? 1 : 0;
  const first = keys === undefined ? 0 : keys.first + shift;
  const last = keys === undefined ? 0 : keys.last < 0 ? keys.last : keys.last + shift;
  const step = keys?.step ?? 0;
  return [
    name,
    arity,
    new SetReply(flags.map((flag) => new Status(flag))),
    first,
    last,
    step,
    describeCategories(table, name),
    new SetReply(buildTips(command)),
    keys === undefined ? new SetReply([]) : buildKeySpecs(command, first, last, step),
    new SetReply([]),
  ];
}

function listSubcommands(table: CommandTable, name: string): Command[] {
  spend(DESCRIPTION_COST);
  const own = [...table.all()].filter((command) => command.name.startsWith(`${name}|`));
  return [...own, table.named(`${name}|help`)!];
}

function describeContainer(table: CommandTable, name: string): Reply {
  const subcommands = listSubcommands(table, name).map((command) =>
    describeCommand(table, command)
  );
  return [
    name,
    table.named(name)?.arity ?? -2,
    new SetReply([]),
    0,
    0,
    0,
    describeCategories(table, name),
    [],
    [],
    subcommands,
  ];
}

/** Returns the names of all top-level commands. */
function namesIn(table: CommandTable): string[] {
  return [...new Set(Array.from(table.all(), ({ name }) => name.split("|")[0]))];
}

function describeByName(table: CommandTable, requested: string): Reply {
  const name = requested.toLowerCase();
  if (table.isContainer(name)) return describeContainer(table, name);
  const command = table.named(name);
  return command === undefined ? null : describeCommand(table, command);
}

function buildDocs(table: CommandTable, name: string): [Reply, Reply][] {
  const container = table.isContainer(name);
  const command = table.named(name) ?? (container ? listSubcommands(table, name)[0] : undefined);
  if (command === undefined) return [];
  spend(Cost.key);
  const fields: [Reply, Reply][] = [
    ["summary", container ? "Has subcommands." : command.summary],
    ["since", command.since],
    ["group", command.group],
  ];
  if (container) {
    const own = listSubcommands(table, name).flatMap((subcommand) =>
      buildDocs(table, subcommand.name)
    );
    fields.push(["subcommands", new MapReply(own)]);
  }
  return [[name, new MapReply(fields)]];
}

function docs({ context: { commands }, words }: Call): Reply {
  const names = words.length > 1
    ? words.slice(1).map((name) => name.toLowerCase())
    : namesIn(commands);
  return new MapReply(names.flatMap((name) => buildDocs(commands, name)));
}

function list({ context: { commands }, words }: Call): Reply {
  const names = namesIn(commands).flatMap((name) =>
    commands.isContainer(name)
      ? [name, ...listSubcommands(commands, name).map((command) => command.name)]
      : [name]
  );
  if (words.length === 1) return names;
  const [, filter, by, value] = words;
  if (words.length !== 4 || filter.toUpperCase() !== "FILTERBY") {
    throw new CommandError("ERR syntax error");
  }
  switch (by.toUpperCase()) {
    case "PATTERN":
      return names.filter(compileMatcher(value.toLowerCase()));
    case "ACLCAT":
      return names.filter((name) => listCategories(commands, name).includes(value.toLowerCase()));
    case "MODULE":
      return [];
    default:
      throw new CommandError("ERR syntax error");
  }
}

function getKeys({ context: { commands }, words }: Call): Reply {
  const request = words.slice(1);
  const name = request[0].toLowerCase();
  const isContainer = commands.isContainer(name);
  const command = commands.named(isContainer ? `${name}|${request[1].toLowerCase()}` : name);
  if (command === undefined || name.includes("|")) {
    throw new CommandError("ERR Invalid command specified");
  }
  const { arity, keys: keySpec, group } = command;
  if (group === "pubsub" || keySpec === undefined && command.keysOf === undefined) {
    throw new CommandError("ERR The command has no key arguments");
  }
  if (arity < 0 ? request.length < -arity : request.length !== arity) {
    throw new CommandError("ERR Invalid number of arguments specified for command");
  }
  // COPY names its keys as they are stored, with the prefix of the target database.
  const asWritten = command.inDatabase === undefined ? command : { ...command, keysOf: undefined };
  const keys = extractKeys(asWritten, isContainer ? request.slice(1) : request);
  if (keys.length > 0 || group === "scripting") return keys;
  throw new CommandError("ERR Invalid arguments specified for command");
}

const BASE = { group: "server", flags: ["loading", "stale"], since: "2.8.13" } as const;

export const INTROSPECTION_COMMANDS: readonly Command[] = family(BASE, [
  {
    name: "command",
    arity: -1,
    summary: "Returns details about all commands.",
    respond: ({ context: { commands } }) =>
      namesIn(commands).map((name) => describeByName(commands, name)),
  },
  {
    name: "command|count",
    arity: 2,
    summary: "Returns the number of commands.",
    respond: ({ context: { commands } }) => namesIn(commands).length,
  },
  {
    name: "command|info",
    arity: -2,
    summary: "Returns details about the given commands.",
    respond: ({ context: { commands }, words }) =>
      (words.length > 1 ? words.slice(1) : namesIn(commands)).map((name) =>
        describeByName(commands, name)
      ),
  },
  {
    name: "command|docs",
    arity: -2,
    since: "7.0.0",
    summary: "Returns documentation for commands.",
    respond: docs,
  },
  {
    name: "command|getkeys",
    arity: -4,
    summary: "Extracts the keys from a request.",
    respond: getKeys,
  },
  {
    name: "command|list",
    arity: -2,
    since: "7.0.0",
    summary: "Returns the names of commands.",
    respond: list,
  },
]);
