// Checks that the commands on keys start without the modules of the other commands.

import { assertEquals } from "@std/assert";
import { checkoutFlags } from "../../../scripts/support/lock_file.ts";
import { run as runProgram } from "../../../scripts/support/run.ts";
import { ROOT } from "../../scripts/cluster_tool.ts";
import { run } from "../terminal.ts";

/** A preload that prints a mark when the module of `kv status` is loaded. */
const PRELOAD = `import { registerHooks } from "node:module";
  registerHooks({ resolve(specifier, context, next) {
    if (specifier.endsWith("commands/status.ts")) console.log("ALL COMMANDS");
    return next(specifier, context);
  } });`;

/** Ignores the line breaks of a help text, which depend on the terminal. */
const toWords = (text) => text.split(/\s+/).join(" ");

function kv(args) {
  const preload = `--preload=data:text/javascript,${encodeURIComponent(PRELOAD)}`;
  const deno = ["run", "-qA", ...checkoutFlags(), preload, `${ROOT}src/cli/task_main.ts`];
  return runProgram(Deno.execPath(), [...deno, ...args]);
}

Deno.test("a command on keys loads no other command, also after global options", async () => {
  const lines = ["get", "-e status put", "--timeout=1s -vo json del", "-ojson --key64 scan", "txn"];
  for (const args of lines.map((line) => [...line.split(" "), "--help"])) {
    assertEquals(toWords(await kv(args)), toWords((await run(args)).out));
  }
});

Deno.test("any other command line sees all commands", async () => {
  for (const line of ["--help get", "help get", "-e get status --help", "--other get --help"]) {
    const args = line.split(" ");
    assertEquals(toWords(await kv(args)), toWords(`ALL COMMANDS ${(await run(args)).out}`));
  }
});
