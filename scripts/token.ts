// `deno task token`: creates, lists, rotates and removes the bearer tokens of a node's token file.
// A token is printed once, and the file stores only its hash.

import "../src/require_deno.ts";
import { basename, dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { readsAsSubcommand } from "../src/base/slips.ts";
import { decodeText } from "../src/base/text_encoding.ts";
import { chdirToInitialCwd } from "../src/cli/initial_cwd.ts";
import { processIo } from "../src/cli/io.ts";
import { TokenTable } from "../src/http/access/mod.ts";

const USAGE = `Usage: deno task token [create] NAME [options]
       deno task token rotate NAME [SUCCESSOR] --file FILE [options]
       deno task token remove NAME --file FILE
       deno task token list --file FILE

  --roles LIST        any of read, write, admin          [read,write]
  --prefix TEXT       allow only keys with this prefix; may be repeated
  --read-prefix TEXT  with --prefix, also allow reading keys with this prefix; may be repeated
  --rate N            limit on the average number of requests per second
  --concurrency N     limit on concurrent requests
  --owner NAME        succeed that token, like "rotate NAME SUCCESSOR" but without the role admin
  --file FILE         add the entry to this token file (created if absent) instead of printing it;
                      may be repeated, to change one token in several files

A rotation keeps the idempotency keys, the sessions, and every right and limit that no option
changes. With a SUCCESSOR, the old token works until it is removed. Without one, it ends at once.
Creating a token that exists replaces it, unless the new one would have more rights or higher limits.

The token itself is printed once and is not stored. A node started with --token-file FILE reloads
the file within a second of a change.`;

const EXIT_USAGE = 64;

class UsageError extends Error {}

/** An entry of the token file. */
interface Entry {
  readonly name: string;
  readonly owner?: string;
  readonly sha256?: string;
  readonly roles?: readonly string[];
  readonly prefixes?: readonly string[];
  readonly readPrefixes?: readonly string[];
  readonly requestsPerSecond?: number;
  readonly concurrency?: number;
}

/** A token file with its entries. */
interface Table {
  readonly file: string;
  readonly entries: readonly Entry[];
}

/** The fields of an entry that the options set. */
type Settings = Omit<Entry, "name" | "sha256">;

/** Least and greatest number of token names that each command takes. */
const NAME_COUNTS = { create: [1, 1], rotate: [1, 2], remove: [1, 1], list: [0, 0] } as const;

const REPEATABLE_OPTIONS = ["prefix", "read-prefix", "file"];

interface Options {
  readonly command: keyof typeof NAME_COUNTS;
  readonly names: readonly string[];
  readonly settings: Settings;
  readonly files: readonly string[];
}

/** Runs the command, prints its result, and returns the exit code. */
export async function tokenCommand(args: string[]): Promise<number> {
  try {
    const options = readOptions(args);
    if (options === undefined) {
      console.log(USAGE);
      return 0;
    }
    const lines = await run(options);
    // A token is printed only once, so a failed write must be an error. A rerun replaces its entry.
    processIo().out.write(lines.map((line) => `${line}\n`).join(""));
    return 0;
  } catch (cause) {
    console.error(`token: ${cause instanceof Error ? cause.message : String(cause)}\n\n${USAGE}`);
    return EXIT_USAGE;
  }
}

/** Parses the arguments. Returns undefined if the user asked for help. */
function readOptions(args: string[]): Options | undefined {
  const text = { type: "string" } as const;
  const { values, positionals, tokens: words } = parseArgs({
    args,
    tokens: true,
    allowPositionals: true,
    options: {
      roles: text,
      prefix: { ...text, multiple: true },
      "read-prefix": { ...text, multiple: true },
      owner: text,
      rate: text,
      concurrency: text,
      file: { ...text, multiple: true },
      help: { type: "boolean" },
    },
  });
  if (values.help) return undefined;
  // The parser keeps an option's last value, which may grant more than the first one.
  const given = words.flatMap((word) => word.kind === "option" ? word.name : []);
  const repeated = given.find((name, i) =>
    !REPEATABLE_OPTIONS.includes(name) && given.indexOf(name) < i
  );
  if (repeated !== undefined) {
    const advice = repeated === "roles" ? ": list them with commas, as in --roles read,write" : "";
    throw new UsageError(`--${repeated} must be given only once${advice}`);
  }
  const { roles, prefix, "read-prefix": readPrefixes, owner, rate, concurrency } = values;
  const files = listDistinctFiles(values.file ?? []);
  const settings: Settings = {
    ...owner !== undefined && { owner },
    ...roles !== undefined && { roles: roles.split(",") },
    ...prefix !== undefined && { prefixes: prefix },
    ...readPrefixes !== undefined && { readPrefixes },
    ...rate !== undefined && { requestsPerSecond: Number(rate) },
    ...concurrency !== undefined && { concurrency: Number(concurrency) },
  };
  const hasSettings = Object.keys(settings).length > 0;
  if (!hasSettings && positionals.length === 1 && positionals[0] === "ls") positionals[0] = "list";
  // One word with `--roles` is a token's name, even if it reads as a command.
  const isCommand = Object.hasOwn(NAME_COUNTS, positionals[0] ?? "") &&
    !(hasSettings && positionals.length === 1);
  if (!isCommand && roles === undefined && readsAsSubcommand(positionals[0] ?? "")) {
    const [word] = positionals;
    throw new UsageError(
      `"${word}" is not a command here. To create a token of that name, run "create ${word}"`,
    );
  }
  const command = isCommand ? positionals[0] as Options["command"] : "create";
  const names = positionals.slice(isCommand ? 1 : 0);
  const [min, max] = NAME_COUNTS[command];
  if (names.length < min || names.length > max) {
    const count = ["no token name", "exactly one token name", "one or two token names"][max];
    throw new UsageError(`specify ${count}`);
  }
  if (command !== "create" && files.length === 0) throw new UsageError(`${command} needs --file`);
  if (command === "remove" && hasSettings) throw new UsageError("remove takes only --file");
  return { command, names, settings, files };
}

/** Returns one path for each file, however often and through whichever folder it is named. */
function listDistinctFiles(paths: readonly string[]): string[] {
  const locate = (path: string) => join(Deno.realPathSync(dirname(path)), basename(path));
  return [...new Map(paths.map((path) => [locate(path), path])).values()];
}

/** Runs a command, and returns the lines to print. No file changes unless all of them allow it. */
async function run(options: Options): Promise<string[]> {
  const { command, names: [name], files } = options;
  const tables = files.map((file) => ({ file, entries: readEntries(file, command === "create") }));
  if (command === "list") {
    return tables.flatMap(({ file, entries }) =>
      entries.map((entry) => files.length > 1 ? `${file}\t${describe(entry)}` : describe(entry))
    );
  }
  const lacking = tables.find(({ entries }) => findEntry(entries, name) === undefined);
  if (command !== "create" && lacking !== undefined) {
    throw new UsageError(`${lacking.file} has no token named ${name}`);
  }
  if (command === "remove") {
    writeTables(tables.map(({ file, entries }) => ({ file, entries: omitEntry(entries, name) })));
    for (const file of files) console.error(`removed from ${file}`);
    return [];
  }
  const { token, sha256 } = await generateToken();
  if (files.length === 0) console.error(JSON.stringify(buildEntry(options, sha256), null, 2));
  const updated = tables.map((table) => {
    const entry = buildEntry(options, sha256, table);
    return { file: table.file, entries: [...omitEntry(table.entries, entry.name), entry] };
  });
  writeTables(updated);
  for (const { file, entries } of updated) {
    console.error(`added to ${file}: ${describe(entries.at(-1)!).replaceAll("\t", " ")}`);
  }
  return [token];
}

/** Returns a new token's entry for one file, from whose entries it inherits. */
function buildEntry({ command, names, settings }: Options, sha256: string, table?: Table): Entry {
  const { file, entries = [] } = table ?? {};
  const named = findEntry(entries, names[0]);
  const name = names.at(-1)!;
  const predecessor = command === "rotate" ? named : findOwner(entries, settings.owner);
  const owner = predecessor?.owner ?? predecessor?.name ?? settings.owner;
  const existing = findEntry(entries, name);
  if (command === "rotate" && existing && !isSameName(existing.owner ?? existing.name, owner)) {
    throw new UsageError(`${file} already has an unrelated token named ${name}`);
  }
  const isOwnerUnknown = settings.owner !== undefined && predecessor === undefined &&
    !isSameName(settings.owner, name);
  if (isOwnerUnknown && file !== undefined) {
    throw new UsageError(`--owner: ${file} has no token named ${settings.owner}`);
  }
  // `--prefix` can make an inherited read-only prefix writable.
  const readOnly = predecessor?.readPrefixes?.filter((prefix) =>
    !isWithin(prefix, settings.prefixes ?? [])
  );
  const entry: Entry = {
    ...predecessor,
    roles: inheritRoles(command, predecessor),
    readPrefixes: readOnly?.length ? readOnly : undefined,
    ...settings,
    name,
    owner: owner === name ? undefined : owner,
    sha256,
  };
  if (entry.roles?.length === 0) throw new UsageError("admin is not inherited: specify --roles");
  if (entry.readPrefixes !== undefined && entry.prefixes === undefined) {
    throw new UsageError(
      "--read-prefix needs --prefix. For a token that only reads, use --roles read with --prefix",
    );
  }
  TokenTable.parse(JSON.stringify({ tokens: [entry] }));
  if (existing !== undefined && !(command === "rotate" && existing === named)) {
    checkReplacement(existing, entry, command);
  }
  return entry;
}

function findEntry(entries: readonly Entry[], name: string | undefined): Entry | undefined {
  return entries.find((entry) => isSameName(entry.name, name));
}

function omitEntry(entries: readonly Entry[], name: string): Entry[] {
  return entries.filter((entry) => !isSameName(entry.name, name));
}

/** Returns the roles of a new token without `--roles`. Only a rotation passes on `admin`. */
function inheritRoles(command: Options["command"], predecessor?: Entry): readonly string[] {
  const { roles = ["read", "write"] } = predecessor ?? {};
  return command === "rotate" ? roles : roles.filter((role) => role !== "admin");
}

/**
 * Throws if `entry` must not replace a token that the command has not named as the one to rotate.
 * A successor replaces only its own earlier attempt, which has the same rights.
 */
function checkReplacement(existing: Entry, entry: Entry, command: Options["command"]): void {
  if (!isWider(entry, existing) && !(command === "rotate" && isWider(existing, entry))) return;
  throw new UsageError(
    `the token exists with other rights or limits: ${describe(existing).replaceAll("\t", " ")}. ` +
      `To renew or change it, run "rotate ${existing.name}" with the options that should change`,
  );
}

/** Returns whether a token has any role, key or capacity that `other` lacks. */
function isWider(entry: Entry, other: Entry): boolean {
  const { roles = [], prefixes = [""], readPrefixes = [] } = entry;
  const writable = other.prefixes ?? [""];
  const readable = [...writable, ...other.readPrefixes ?? []];
  const exceeds = (limit = Infinity, otherLimit = Infinity) => limit > otherLimit;
  return roles.some((role) => !other.roles?.includes(role)) ||
    prefixes.some((prefix) => !isWithin(prefix, writable)) ||
    readPrefixes.some((prefix) => !isWithin(prefix, readable)) ||
    exceeds(entry.requestsPerSecond, other.requestsPerSecond) ||
    exceeds(entry.concurrency, other.concurrency);
}

function isWithin(prefix: string, others: readonly string[]): boolean {
  return others.some((other) => prefix.startsWith(other));
}

/** Compares names as a node does: accented letters have several Unicode representations. */
function isSameName(name: string | undefined, other: string | undefined): boolean {
  return name !== undefined && name.normalize() === other?.normalize();
}

/** Returns the token that `--owner` names or, once that is removed, its latest successor. */
function findOwner(entries: readonly Entry[], owner: string | undefined): Entry | undefined {
  return findEntry(entries, owner) ??
    entries.findLast((entry) => isSameName(entry.owner, owner));
}

/** Returns an entry's name, rights and limits, separated by tabs. */
function describe(entry: Entry): string {
  const { name, owner, roles, prefixes, readPrefixes, requestsPerSecond, concurrency } = entry;
  return [
    name,
    `roles=${roles}`,
    `prefixes=${prefixes === undefined ? "all" : JSON.stringify(prefixes)}`,
    ...readPrefixes === undefined ? [] : [`readPrefixes=${JSON.stringify(readPrefixes)}`],
    `rate=${requestsPerSecond ?? "unlimited"}`,
    `concurrency=${concurrency ?? "unlimited"}`,
    `owner=${owner ?? name}`,
  ].join("\t");
}

async function generateToken(): Promise<{ token: string; sha256: string }> {
  const secret = crypto.getRandomValues(new Uint8Array(32)).toBase64({
    alphabet: "base64url",
    omitPadding: true,
  });
  const token = `pontoon_${secret}`;
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(token));
  return { token, sha256: new Uint8Array(hash).toHex() };
}

/** Reads the entries without validating them, so that an invalid entry can be removed. */
function readEntries(file: string, mayBeAbsent: boolean): Entry[] {
  try {
    const { tokens } = JSON.parse(decodeText(Deno.readFileSync(file)));
    if (!Array.isArray(tokens)) throw new Error(`${file} has no "tokens" array`);
    return tokens;
  } catch (cause) {
    if (mayBeAbsent && cause instanceof Deno.errors.NotFound) return [];
    throw cause;
  }
}

/** Writes all files aside and then renames them, so that a node never reads a partial file. */
function writeTables(tables: readonly Table[]): void {
  const staged: string[] = [];
  try {
    for (const { file, entries } of tables) {
      const text = JSON.stringify({ tokens: entries }, null, 2);
      TokenTable.parse(text);
      Deno.writeTextFileSync(`${file}.new`, `${text}\n`, { mode: 0o600 });
      staged.push(file);
      keepOwner(file, `${file}.new`);
    }
  } catch (cause) {
    for (const file of staged) Deno.removeSync(`${file}.new`);
    throw cause;
  }
  for (const file of staged) Deno.renameSync(`${file}.new`, file);
}

/**
 * Gives `next` the owner and mode of the file that it replaces, because the node may run as a
 * different user. If the file is new and root creates it, `next` gets the folder's owner. Throws if
 * that is not permitted.
 */
function keepOwner(file: string, next: string): void {
  let old: Deno.FileInfo | undefined;
  try {
    old = Deno.statSync(file);
  } catch (cause) {
    if (!(cause instanceof Deno.errors.NotFound)) throw cause;
  }
  const made = Deno.statSync(next);
  // Only root adopts the folder's owner. For other users, the folder may simply be shared.
  const { uid, gid } = old ?? (made.uid === 0 ? Deno.statSync(dirname(resolve(file))) : made);
  if (uid !== null && gid !== null && (uid !== made.uid || gid !== made.gid)) {
    try {
      Deno.chownSync(next, uid, gid);
    } catch (cause) {
      throw new Error(
        `Cannot keep the owner of ${file} (user ${uid}, group ${gid}): run this as that user or as root`,
        { cause },
      );
    }
  }
  if (old?.mode !== undefined && old.mode !== null) Deno.chmodSync(next, old.mode & 0o777);
}

if (import.meta.main) {
  chdirToInitialCwd();
  Deno.exit(await tokenCommand(Deno.args));
}
