// `deno task token`: creates, lists, rotates and removes the bearer tokens of a node's token file.
// A token is printed once, and the file stores only its hash.

import "../src/require_deno.ts";
import { dirname, resolve } from "node:path";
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

  --roles LIST      any of read, write, admin            [read,write]
  --prefix TEXT     allow only keys with this prefix; may be repeated
  --rate N          limit on the average number of requests per second
  --concurrency N   limit on concurrent requests
  --owner NAME      succeed that token, like "rotate NAME SUCCESSOR" but without the role admin
  --file FILE       add the entry to this token file (created if absent); otherwise print the entry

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
  readonly requestsPerSecond?: number;
  readonly concurrency?: number;
}

/** The fields of an entry that the options set. */
type Settings = Omit<Entry, "name" | "sha256">;

/** Least and greatest number of token names that each command takes. */
const NAME_COUNTS = { create: [1, 1], rotate: [1, 2], remove: [1, 1], list: [0, 0] } as const;

interface Options {
  readonly command: keyof typeof NAME_COUNTS;
  readonly names: readonly string[];
  readonly settings: Settings;
  readonly file: string | undefined;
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
      owner: text,
      rate: text,
      concurrency: text,
      file: text,
      help: { type: "boolean" },
    },
  });
  if (values.help) return undefined;
  // The parser keeps an option's last value, which may grant more than the first one.
  const given = words.flatMap((word) => word.kind === "option" ? word.name : []);
  const repeated = given.find((name, i) => name !== "prefix" && given.indexOf(name) < i);
  if (repeated !== undefined) {
    const advice = repeated === "roles" ? ": list them with commas, as in --roles read,write" : "";
    throw new UsageError(`--${repeated} must be given only once${advice}`);
  }
  const { roles, prefix, owner, rate, concurrency, file } = values;
  const settings: Settings = {
    ...owner !== undefined && { owner },
    ...roles !== undefined && { roles: roles.split(",") },
    ...prefix !== undefined && { prefixes: prefix },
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
  if (command !== "create" && file === undefined) throw new UsageError(`${command} needs --file`);
  if (command === "remove" && hasSettings) throw new UsageError("remove takes only --file");
  return { command, names, settings, file };
}

/** Runs a command, and returns the lines to print. */
async function run({ command, names, settings, file }: Options): Promise<string[]> {
  const entries = file === undefined ? [] : readEntries(file, command === "create");
  if (command === "list") return entries.map(describe);
  const named = entries.find((entry) => isSameName(entry.name, names[0]));
  if (command !== "create" && named === undefined) {
    throw new UsageError(`${file} has no token named ${names[0]}`);
  }
  const name = names.at(-1)!;
  const others = entries.filter((entry) => !isSameName(entry.name, name));
  if (command === "remove") {
    writeEntries(file!, others);
    console.error(`removed from ${file}`);
    return [];
  }
  const predecessor = command === "rotate" ? named : findOwner(entries, settings.owner);
  const owner = predecessor?.owner ?? predecessor?.name ?? settings.owner;
  const existing = entries.find((entry) => isSameName(entry.name, name));
  if (command === "rotate" && existing && !isSameName(existing.owner ?? existing.name, owner)) {
    throw new UsageError(`${file} already has an unrelated token named ${name}`);
  }
  const isOwnerUnknown = settings.owner !== undefined && predecessor === undefined &&
    !isSameName(settings.owner, name);
  if (isOwnerUnknown && file !== undefined) {
    throw new UsageError(`--owner: ${file} has no token named ${settings.owner}`);
  }
  const { token, sha256 } = await generateToken();
  const entry: Entry = {
    ...predecessor,
    roles: inheritRoles(command, predecessor),
    ...settings,
    name,
    owner: owner === name ? undefined : owner,
    sha256,
  };
  if (entry.roles?.length === 0) throw new UsageError("admin is not inherited: specify --roles");
  TokenTable.parse(JSON.stringify({ tokens: [entry] }));
  if (existing !== undefined && !(command === "rotate" && existing === named)) {
    checkReplacement(existing, entry, command);
  }
  if (file === undefined) console.error(JSON.stringify(entry, null, 2));
  else {
    writeEntries(file, [...others, entry]);
    console.error(`added to ${file}: ${describe(entry).replaceAll("\t", " ")}`);
  }
  return [token];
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
  const { roles = [], prefixes = [""] } = entry;
  const exceeds = (limit = Infinity, otherLimit = Infinity) => limit > otherLimit;
  return roles.some((role) => !other.roles?.includes(role)) ||
    prefixes.some((prefix) => !(other.prefixes ?? [""]).some((own) => prefix.startsWith(own))) ||
    exceeds(entry.requestsPerSecond, other.requestsPerSecond) ||
    exceeds(entry.concurrency, other.concurrency);
}

/** Compares names as a node does: accented letters have several Unicode representations. */
function isSameName(name: string | undefined, other: string | undefined): boolean {
  return name !== undefined && name.normalize() === other?.normalize();
}

/** Returns the token that `--owner` names or, once that is removed, its latest successor. */
function findOwner(entries: readonly Entry[], owner: string | undefined): Entry | undefined {
  return entries.find((entry) => isSameName(entry.name, owner)) ??
    entries.findLast((entry) => isSameName(entry.owner, owner));
}

/** Returns an entry's name, rights and limits, separated by tabs. */
function describe({ name, owner, roles, prefixes, requestsPerSecond, concurrency }: Entry): string {
  return [
    name,
    `roles=${roles}`,
    `prefixes=${prefixes === undefined ? "all" : JSON.stringify(prefixes)}`,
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

function writeEntries(file: string, tokens: readonly Entry[]): void {
  const text = JSON.stringify({ tokens }, null, 2);
  TokenTable.parse(text);
  // Write and rename, so that a node never reads a partial file.
  const next = `${file}.new`;
  Deno.writeTextFileSync(next, `${text}\n`, { mode: 0o600 });
  try {
    keepOwner(file, next);
  } catch (cause) {
    Deno.removeSync(next);
    throw cause;
  }
  Deno.renameSync(next, file);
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
