// Entry point of the `kv` command-line client (`deno task kv`).

import "../require_deno.ts";
import { bypassProxy } from "../bypass_proxy.ts";
import { chdirToInitialCwd } from "./initial_cwd.ts";
import { processIo } from "./io.ts";
import { runCommandLine } from "./program.ts";

bypassProxy();
chdirToInitialCwd();
Deno.exit(await runCommandLine(Deno.args, processIo()));
