// Entry point of the single-file build (`deno task build`). The first argument selects the node,
// the edge proxy, the CLI or the token tool, and only the selected module is loaded.

import "../../src/require_deno.ts";
import { bypassProxy } from "../../src/bypass_proxy.ts";

const HELP = `Usage: deno run [permissions] pontoon.js COMMAND [options]

  node     run a cluster node (the default if the first argument is an option)
  edge     run an edge proxy, which keeps a copy of some prefixes
  kv       command-line client for keys, members and partitions
  token    create, list, rotate and remove bearer tokens

Each command supports --help.

node needs --allow-read, --allow-write, --allow-net and --allow-sys=osUptime,statfs,systemMemoryInfo; kv needs
--allow-net, --allow-read, --allow-write and --allow-env, and --allow-run for kv lock, kv watch or
an S3 credential_process; token needs --allow-read and --allow-write. edge needs what node needs,
and --allow-sys=hostname unless it has a --name.`;
const EXIT_USAGE = 64;

async function run(args: string[]): Promise<void> {
  const [command, ...rest] = args;
  if (command === "--help") return console.log(HELP);
  if (command === "node" || command?.startsWith("--")) {
    const { startNode } = await import("../../src/main.ts");
    return await startNode(command === "node" ? rest : args);
  }
  if (command === "edge") {
    const { startEdge } = await import("../../src/edge_main.ts");
    return await startEdge(rest);
  }
  if (command === "kv") {
    bypassProxy();
    const { processIo } = await import("../../src/cli/io.ts");
    const { runCommandLine } = await import("../../src/cli/program.ts");
    Deno.exit(await runCommandLine(rest, processIo()));
  }
  if (command === "token") {
    const { tokenCommand } = await import("../token.ts");
    Deno.exit(await tokenCommand(rest));
  }
  console.error(command === undefined ? HELP : `pontoon: unknown command ${command}\n\n${HELP}`);
  Deno.exit(EXIT_USAGE);
}

await run(Deno.args);
