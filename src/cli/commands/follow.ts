// Defines the arguments and help of `kv follow`, which migrates a running cluster to a new one.

import type { Command } from "commander";
import type { Run } from "../context.ts";
import { load } from "../lazy_modules.ts";

/** Registers the command. Its implementation loads lazily to keep startup fast. */
export function addFollowCommand(program: Command, run: Run): void {
  program.command("follow").argument("<from>", "comma-separated nodes of the old cluster")
    .argument("<to>", "comma-separated nodes of the new, empty cluster")
    .summary("migrate a running cluster to a new one")
    .description(
      "Copies every key to a new cluster with any number of nodes and partitions, then replicates changes.",
    )
    .option("--finish", "cut over; stop writing to the old cluster first")
    .option("--force", "undo other clients' writes to the new cluster instead of stopping")
    .option("--state <file>", "checkpoint file", "follow.state")
    .option(
      "--to-token-file <file>",
      "file with the new cluster's bearer token [the old cluster's token]",
    )
    .addHelpText(
      "after",
      `
The command copies values byte for byte, compares both clusters by checksums, and then applies
changes and shows the lag. It runs until Ctrl-C and resumes from its checkpoint when restarted.
It stops with exit code 4 if another client has written to the new cluster.

To cut over, stop your writers, run the same command with --finish, and point your clients at the
new cluster. It exits with 0 only if the new cluster matches the old one. If the old cluster is
lost, it prints the time up to which the new one is complete.

The new cluster assigns new, greater revisions. Locks, elections, leases and idempotency records
are not migrated. Both tokens need access to all keys. Without the admin role in the new cluster,
a large collection is copied again whenever it changes.

  kv follow http://old1:7001 http://new1:7001
  kv follow http://old1:7001 http://new1:7001 --finish`,
    )
    .action(run(async (context, [from, to], options) => {
      const { follow } = await load.follow();
      await follow(context, from, to, options);
    }));
}
