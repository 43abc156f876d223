// Entry point of the `kv` command-line client (`deno task kv`).

import { enterCallersFolder } from "./initial_cwd.ts";
import { processIo } from "./io.ts";
import { runCommandLine } from "./program.ts";

enterCallersFolder();
Deno.exit(await runCommandLine(Deno.args, processIo()));
