// Defines the arguments of `kv import`, and chooses its source.

import { type Command, Option } from "commander";
import type { Context, Run } from "../context.ts";
import { usage } from "../exit.ts";
import { importKeys, type ImportOptions } from "../import/import.ts";
import { importFromRedis, type RedisImportOptions } from "../import/import_redis.ts";
import { LONG_TTL_MEANINGS } from "../import/imported_expiry.ts";
import { IMPORT_FORMATS, LEASED_KEY_ACTIONS } from "../import/records.ts";
import { createExpiryOption } from "../options.ts";

export function addImportCommand(program: Command, run: Run): void {
  program.command("import").argument("[file]", '"-" is standard input', "-")
    .summary("import keys and values from a file")
    .description(
      "Sets every key in an export, a CSV or JSON file, or an etcd or Consul export. Existing keys are overwritten.",
    )
    .addOption(
      new Option("--format <name>", "format of the file, instead of detecting it")
        .choices(IMPORT_FORMATS),
    )
    .option("--key-column <column>", "CSV: its name, or its number if there is no header [key]")
    .option("--value-column <column>", "CSV: its name, or its number if there is no header [value]")
    .addOption(
      new Option("--key <template>", "CSV: build each key from columns, as in 'cat/{sku}'")
        .conflicts(["keyColumn", "redis", "denoKv"]),
    )
    .addOption(
      new Option("--row-as-json", "CSV: store each row as a JSON object of its cells' text")
        .conflicts(["valueColumn", "redis", "denoKv"]),
    )
    .option("--if-absent", "skip keys that already exist")
    .addOption(createExpiryOption())
    .option("--allow-incomplete", "accept an export that is truncated, filtered or inconsistent")
    .addOption(
      new Option("--long-ttls <meaning>", "how to read a TTL that looks like a Unix time")
        .choices(LONG_TTL_MEANINGS),
    )
    .addOption(
      new Option("--leased-keys <action>", "etcd, Consul: skip leased keys, or keep them forever")
        .choices(LEASED_KEY_ACTIONS),
    )
    .option(
      "--redis <host:port>",
      "import from a running Redis server or cluster; also redis[s]://USER@HOST:PORT/DB",
    )
    .option("--redis-ca <file>", "with rediss://: the certificate authority to trust")
    .option("--redis-cert <file>", "with rediss://: the client certificate")
    .option("--redis-key <file>", "with rediss://: the client certificate's key")
    .option("--match <pattern>", "with --redis: only keys that match, as in SCAN, and no functions")
    .option("--resume", "continue an interrupted import of this NDJSON file")
    .option("--deno-kv <file>", "import a local Deno KV file into a database for Deno.openKv()")
    .option("--database <name>", "with --deno-kv: target database name [default]")
    .addOption(
      new Option(
        "--json-strings <kind>",
        "how to read a string with a JSON content type: as JSON text, like exports, or as the value itself",
      ).choices(["text", "value"]).default("text"),
    )
    .addHelpText(
      "after",
      `
If two lines have the same key, the later line wins. Exported keys that have expired since are left
out. Repeating an import changes only revisions. Progress is saved in FILE.imported until the import
completes.

A line needs a key and a value, which is a string or any other JSON. "ttl" is in seconds:

  {"key":"greeting","value":"hello","ttl":30}
  {"key":"user/7","value":{"name":"Ada"}}

CSV has the columns key and value, and may have ttl. Any other table needs --key and --row-as-json,
which refuse two rows with one key. In --key, {{ and }} stand for the braces of a hash tag.

Each field of a plain JSON object becomes a key. The output of etcdctl get -w json and of consul kv
export is read as it is.

Anything that cannot be copied is named, and the exit code is 1.

With --redis, the password comes from REDISCLI_AUTH. In the address, as USER:PASSWORD@, it is
visible to every user of the machine.

  kv import backup.ndjson
  kv import catalogue.csv --key 'cat/{sku}' --row-as-json
  kv import users.csv --key-column id --value-column email
  etcdctl get "" --prefix -w json | kv import
  gunzip -c users.gz | kv import
  kv import --redis 127.0.0.1:6379
  kv import --deno-kv kv.sqlite3 --database shop`,
    )
    .action(run(importFromAnywhere));
}

async function importFromAnywhere(
  context: Context,
  files: string[],
  options: ImportOptions & Partial<RedisImportOptions>,
): Promise<void> {
  const { redis, match } = options;
  if (redis === undefined) {
    if (match !== undefined) throw usage("--match needs --redis");
    return await importKeys(context, files, options);
  }
  if (files[0] !== "-" || options.format !== undefined) {
    throw usage("--redis cannot be combined with a file");
  }
  const redisPassword = context.io.env("REDISCLI_AUTH");
  await importFromRedis(context, { ...options, redis, redisPassword });
}
