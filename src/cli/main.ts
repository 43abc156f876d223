// Entry point of the `kv` command-line client (`deno task kv`). Scripts call the commands on keys in
// loops, so those commands start without loading the others.

import "../require_deno.ts";
import { bypassProxy } from "../bypass_proxy.ts";
import { assembleProgram, hasCommand, runProgram } from "./command_line.ts";
import { addReadCommands } from "./commands/read.ts";
import { addWriteCommands } from "./commands/write.ts";
import { chdirToInitialCwd } from "./initial_cwd.ts";
import { processIo } from "./io.ts";

bypassProxy();
const io = processIo();
const keyProgram = assembleProgram([addReadCommands, addWriteCommands], io);
const program = hasCommand(keyProgram, Deno.args)
  ? keyProgram
  : (await import("./program.ts")).createProgram(io);
chdirToInitialCwd();
Deno.exit(await runProgram(program, Deno.args, io));
