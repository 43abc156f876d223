// Builds the command line for a node that is a Deno program.

import { fileURLToPath } from "node:url";
import { checkoutFlags, lockFlag } from "../../scripts/support/lock_file.ts";
import { run } from "../../scripts/support/run.ts";
import type { Command } from "./node_process.ts";

/** Resolves `relative` against the module URL `base` and returns a file system path. */
export function localPath(relative: string, base: string): string {
  return fileURLToPath(new URL(relative, base));
}

/** Root directory of this repository, with a trailing slash. */
export const ROOT = localPath("../../", import.meta.url);

/** A command that runs one of the runner's own programs, and so can run a bundle of it instead. */
export interface DenoCommand extends Command {
  readonly script: string;
  readonly config: string;
  readonly root: string;
}

export function isDenoCommand(command: Command): command is DenoCommand {
  return "script" in command;
}

/** Returns the command that runs `script` with the `deno.json` in `root`. */
export function denoCommand(
  denoFlags: readonly string[],
  script: string,
  args: readonly string[],
  root = ROOT,
): DenoCommand {
  const config = `${root}deno.json`;
  return {
    ...{ script, config, root },
    program: Deno.execPath(),
    args: ["run", "--quiet", "--no-prompt", "--config", config, lockFlag(root)].concat(
      denoFlags,
      script,
      args,
    ),
  };
}

/** Downloads the packages that `command` imports, if it runs one of the runner's own programs. */
export async function downloadPackages(command: Command): Promise<void> {
  if (!isDenoCommand(command) || command.script.endsWith(".js")) return;
  await run(Deno.execPath(), ["cache", "--quiet", ...checkoutFlags(command.root), command.script]);
}
