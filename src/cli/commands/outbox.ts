// Defines the arguments and help of `kv outbox`, with which an operator settles what the edge
// proxies' outboxes could not deliver.

import { type Command, Option } from "commander";
import type { Run } from "../context.ts";
import { listRejected } from "../outbox/rejected.ts";
import { resumeDelivery } from "../outbox/resume.ts";
import { dropRejected, retryRejected } from "../outbox/settle.ts";
import { collect } from "./backup.ts";

const NAME = "the proxy's --name";

export function addOutboxCommand(program: Command, run: Run): void {
  const outbox = program.command("outbox")
    .summary("settle the rejections and pauses of edge proxies' outboxes");
  outbox.command("rejected").argument("[name]", `${NAME}; all proxies if omitted`)
    .description("Lists the entries that were not applied. `-o json` adds their transactions.")
    .action(run(listRejected));
  outbox.command("retry").argument("<name>", NAME).argument("[id...]", "all entries if omitted")
    .description(
      "Applies rejected entries in order, each at most once. Keeps those that fail again, are damaged, or may have been applied.",
    )
    .option("--prefix <prefix>", "keys that the entries may write; repeatable", collect)
    .option("--read-prefix <prefix>", "further keys that they may compare; repeatable", collect)
    .addHelpText(
      "after",
      `
The proxy's token can write any record, and a retry runs with your token. So give the prefixes of
the proxy's token. Without --prefix, the command only prints those that the entries ask for.

An entry's transaction also deletes its record, so the command is safe to repeat. Exit code 4 if an
entry is kept, and 3 if no entry has an ID.

  kv outbox retry shop-17 --prefix sales/17/ --prefix stock/`,
    )
    .action(run(retryRejected));
  outbox.command("drop").argument("<name>", NAME).argument("[id...]")
    .description("Deletes rejected entries without applying them.")
    .option("--all", "instead of IDs: all of the proxy's")
    .action(run(dropRejected));
  outbox.command("resume").argument("<name>", NAME)
    .description(
      "Ends a pause that `kv edges` shows. By default, delivered entries count as applied.",
    )
    .option("--resend", "deliver again what the cluster's cursors do not cover")
    .addOption(
      new Option("--reject", "reject the pending entries that the proxy's token forbids")
        .conflicts("resend"),
    )
    .addHelpText(
      "after",
      `
The order holds only for the pause that the proxy has last reported. Exit code 4 if it does not fit
that pause. Needs the role read for all keys, and write for {outbox/NAME}/.

  cursor-lost                 no option
  cursor-behind, new-cluster  no option if the cluster has the delivered entries, else --resend
  forbidden                   --reject`,
    )
    .action(run(resumeDelivery));
}
