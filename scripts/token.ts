// `deno task token`: creates a bearer token and its entry for a node's token file. The token is
// printed once, and the file stores only its hash.

import { dirname, resolve } from "node:path";
import { parseArgs } from "node:util";
import { decodeText } from "../src/base/text_encoding.ts";
import { chdirToInitialCwd } from "../src/cli/initial_cwd.ts";
import { processIo } from "../src/cli/io.ts";
import { TokenTable } from "../src/http/access/mod.ts";

const USAGE = `Usage: deno task token NAME [options]

  --roles LIST      any of read, write, admin            [read,write]
  --prefix TEXT     allow only keys with this prefix; may be repeated
  --owner NAME      share idempotency keys and sessions with that token, for gradual rotation
  --rate N          limit on the average number of requests per second
  --concurrency N   limit on concurrent requests
  --file FILE       add the entry to this token file (created if absent); otherwise print the entry

The token itself is printed once and is not stored. A node started with --token-file FILE reloads
the file within a second of a change.`;

const EXIT_USAGE = 64;

class UsageError extends Error {}

/** Runs the command, prints the token, and returns the exit code. */
export async function tokenCommand(args: string[]): Promise<number> {
  try {
    const options = readOptions(args);
    if (options === undefined) {
      console.log(USAGE);
      return 0;
    }
    const token = await makeToken(options);
    // The token is printed only once, so a failed write must be an error. A rerun replaces its
    // entry.
    processIo().out.write(`${token}\n`);
    return 0;
  } catch (cause) {
    console.error(`token: ${cause instanceof Error ? cause.message : String(cause)}\n\n${USAGE}`);
    return EXIT_USAGE;
  }
}

interface Options {
  readonly name: string;
  readonly roles: string[];
  readonly prefixes: string[] | undefined;
  readonly owner: string | undefined;
  readonly rate: string | undefined;
  readonly concurrency: string | undefined;
  readonly file: string | undefined;
}

/** Parses the arguments. Returns undefined if the user asked for help. */
function readOptions(args: string[]): Options | undefined {
  const text = { type: "string" } as const;
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      roles: { ...text, default: "read,write" },
      prefix: { ...text, multiple: true },
      owner: text,
      rate: text,
      concurrency: text,
      file: text,
      help: { type: "boolean" },
    },
  });
  if (values.help) return undefined;
  const [name, ...rest] = positionals;
  if (name === undefined || rest.length > 0) throw new UsageError("specify exactly one token name");
  const { owner, rate, concurrency, file } = values;
  return {
    name,
    roles: values.roles.split(","),
    prefixes: values.prefix,
    owner,
    rate,
    concurrency,
    file,
  };
}

/**
 * Creates and returns a token. Adds its entry to `options.file`, or prints the entry if there is no
 * file.
 */
async function makeToken(options: Options): Promise<string> {
  const secret = crypto.getRandomValues(new Uint8Array(32)).toBase64({
    alphabet: "base64url",
    omitPadding: true,
  });
  const token = `pontoon_${secret}`;
  const hash = new Uint8Array(
    await crypto.subtle.digest("SHA-256", new TextEncoder().encode(token)),
  );
  const { name, owner, roles, prefixes, rate, concurrency, file } = options;
  const entry = {
    name,
    ...(owner === undefined ? {} : { owner }),
    sha256: hash.toHex(),
    roles,
    ...(prefixes === undefined ? {} : { prefixes }),
    ...(rate === undefined ? {} : { requestsPerSecond: Number(rate) }),
    ...(concurrency === undefined ? {} : { concurrency: Number(concurrency) }),
  };
  TokenTable.parse(JSON.stringify({ tokens: [entry] }));
  if (file === undefined) console.error(JSON.stringify(entry, null, 2));
  else addTo(file, entry);
  return token;
}

/** Adds the entry to the token file, replacing any entry with the same name. */
function addTo(file: string, entry: { readonly name: string }): void {
  let tokens: { name: string }[] = [];
  try {
    tokens = JSON.parse(decodeText(Deno.readFileSync(file))).tokens;
  } catch (cause) {
    if (!(cause instanceof Deno.errors.NotFound)) throw cause;
  }
  const others = tokens.filter(({ name }) => name !== entry.name);
  const text = JSON.stringify({ tokens: [...others, entry] }, null, 2);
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
  console.error(`added to ${file}`);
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
