// Runs `kv` as a process. Scripts call the commands on keys in loops, so those commands start without
// loading the others.

import { bypassProxy } from "../bypass_proxy.ts";
import { assembleProgram, hasCommand, runProgram } from "./command_line.ts";
import { addReadCommands } from "./commands/read.ts";
import { addWriteCommands } from "./commands/write.ts";
import { chdirToInitialCwd } from "./initial_cwd.ts";
import { processIo } from "./io.ts";
import type { createProgram } from "./program.ts";

/** Runs the process's command line, and exits. `importProgram` imports `program.ts`. */
export async function start(
  importProgram: () => Promise<{ createProgram: typeof createProgram }>,
): Promise<never> {
  bypassProxy();
  const io = processIo();
  const keyProgram = assembleProgram([addReadCommands, addWriteCommands], io);
  const program = hasCommand(keyProgram, Deno.args)
    ? keyProgram
    : (await importProgram()).createProgram(io);
  chdirToInitialCwd();
  Deno.exit(await runProgram(program, Deno.args, io));
}
