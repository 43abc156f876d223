// Runs the `kv` command of this checkout in a child process, as an operator would.

import { ROOT } from "../../support/bundle.ts";
import { checkoutFlags } from "../../support/lock_file.ts";
import { type Command, LoggedProcess } from "../../support/logged_process.ts";

const RUN_MS_MAX = 15 * 60_000;

function buildCommand(args: readonly string[]): Command {
  const start = ["run", "--quiet", "-A", ...checkoutFlags(), `${ROOT}src/cli/main.ts`];
  return { program: Deno.execPath(), args: [...start, ...args] };
}

/** Runs a command to its end and returns its output. Throws if it fails. */
export async function runKv(...args: string[]): Promise<string> {
  const { program, args: all } = buildCommand(args);
  const signal = AbortSignal.timeout(RUN_MS_MAX);
  const ended = await new Deno.Command(program, { args: [...all], stdin: "null", signal }).output();
  const [out, err] = [ended.stdout, ended.stderr].map((bytes) => new TextDecoder().decode(bytes));
  if (ended.success) return out;
  throw new Error(
    `kv ${args[0]} exited with code ${ended.code}: ${(out + err).trim().slice(-600)}`,
  );
}

/** Starts a command that runs until it gets a signal. */
export function startKv(logFile: string, ...args: string[]): LoggedProcess {
  return new LoggedProcess(buildCommand(args), logFile);
}
