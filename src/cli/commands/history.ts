// Defines the arguments and help of `kv history`.

import type { Command } from "commander";
import type { Run } from "../context.ts";
import { load } from "../lazy_modules.ts";
import { parseCount, parsePositive } from "../options.ts";
import { collect, FROM, KEY_FILES, parseDurationOption } from "./backup.ts";

export function addHistoryCommand(program: Command, run: Run): void {
  program.command("history")
    .argument("[backup]", "a directory, s3://BUCKET/PREFIX, or a file")
    .argument("[key]")
    .usage("[options] <backup> [key]")
    .summary("list a key's earlier values, or undo an accident")
    .description(
      "Lists the versions of a key that a backup holds, puts one back, or undoes a mass change.",
    )
    .option("--prefix <prefix>", "instead of a key: list the changes of all keys with this prefix")
    .option("--since <time>", "start of the listing: an age, 14:00, or a date and time [24h]")
    .option("--limit <count>", "list only the latest rows [100, or all as JSON]", parsePositive)
    .option("--revision <n>", "print the exact value of this version, however old", parsePositive)
    .option("--revert", "with --revision and --if-revision: write that version again")
    .option("--if-revision <n>", "the key's present revision; 0 means absent", parseCount)
    .option("--ttl <duration>", "with --revert: let the key expire after this", parseDurationOption)
    .option("--no-ttl", "with --revert: do not let the key expire")
    .option("--expires-at <time>", "with --revert: let the key expire at this date and time")
    .option("--undo <time>", "with --prefix: undo the mass change that began at this listed time")
    .option("--dry-run", "with --undo: list what would change, and write nothing")
    .option("--from <name>", FROM)
    .option("--key-file <file>", KEY_FILES, collect)
    .addHelpText(
      "after",
      `
A row's time is the first at which kv restore --at yields that version. "before" marks a version
from a full copy, which may be much older, and ~ one that no restorable time holds. A period that
the backup has not recorded is a row "gap". Exit code 1 if the backup is damaged.

The listing ends with the command that undoes the last change. Exit code 4 if the key has changed
since. Without --expires-at, --ttl or --no-ttl, a revert keeps the key's present TTL, and fails if
only one of the two versions expires. It writes to another cluster than the backup's only with
--from CLUSTER-ID.

With --prefix, many changes at once are one row "mass", and the listing ends with the commands that
preview and undo them. The undo keeps every key that has been written since.

Listed times are UTC. A time that you type without a zone is local.

  kv history s3://bucket/prod config/app --key-file backup.key
  kv history s3://bucket/prod --prefix config/ --since 14:00
  kv history s3://bucket/prod config/app --revision 10 > app.json
  kv history s3://bucket/prod config/app --revision 10 --revert --if-revision 30`,
    )
    .action(run(async (context, args, options) => {
      const { history } = await load.history();
      await history(context, args, options);
    }));
}
