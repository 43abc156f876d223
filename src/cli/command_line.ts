// Defines the global options of `kv`, runs a command line, and converts errors to exit codes.

import { Command, CommanderError, Option } from "commander";
import { redactSecrets } from "../base/redaction.ts";
import { Context, type GlobalOptions, type Run } from "./context.ts";
import { PONTOON_VERSION } from "../base/version.ts";
import { PontoonError } from "../client/mod.ts";
import { errorMessage, EXIT, EXIT_HELP, toExitCode } from "./exit.ts";
import { printableLines } from "./format.ts";
import type { Io } from "./io.ts";

const EXAMPLES = `
${EXIT_HELP}

Getting started
  kv put greeting hello
  kv get greeting
  kv scan
  kv top

PONTOON_ENDPOINTS sets the cluster for every command; one node is enough. Run "kv COMMAND --help"
for details. In this repository, run kv as: deno task kv`;

/** Registers related commands. */
export type CommandGroup = (program: Command, run: Run) => void;

/** Builds the commander program with the commands of `groups`. */
export function assembleProgram(groups: readonly CommandGroup[], io: Io): Command {
  const program = new Command("kv");
  const run: Run = (action) => async (...parameters) => {
    const command = parameters.at(-1) as Command;
    await using context = new Context(io, command.optsWithGlobals() as GlobalOptions);
    await action(context, command.processedArgs.flat(), command.opts());
  };
  program
    .description("Command-line client for Pontoon, a partitioned, linearizable key-value store.")
    .option(
      "-e, --endpoints <urls>",
      "comma-separated seed nodes or local ports [PONTOON_ENDPOINTS, or 7001 to 7003]",
    )
    .addOption(
      new Option("-o, --output <form>", "output format")
        .choices(["table", "json", "raw"]),
    )
    .option("--timeout <duration>", "timeout per operation, including retries [10s]")
    .option("--token-file <file>", "file that contains the bearer token [PONTOON_TOKEN]")
    .option(
      "--ca <file>",
      "certificate authority to trust; makes https:// the default [PONTOON_CA]",
    )
    .option("--key64", "read key arguments as base64url, for binary keys")
    .option("-v, --verbose", "log every attempt to standard error")
    .version(PONTOON_VERSION, "-V, --version", "print the version")
    .helpCommand("help [command]", "show help for a command")
    .addHelpText("after", EXAMPLES)
    .showHelpAfterError('(run "kv --help" for usage)')
    .configureHelp({ showGlobalOptions: true, sortSubcommands: false });
  for (const addCommands of groups) addCommands(program, run);
  setOutput(program, io);
  return program;
}

/** Configures output recursively, because existing subcommands do not inherit these settings. */
function setOutput(command: Command, io: Io): void {
  command.exitOverride().configureOutput({
    writeOut: (text) => io.out.write(text),
    writeErr: (text) => io.err.write(redactSecrets(text)),
    getOutHelpWidth: () => Math.min(100, io.out.columns()),
    getErrHelpWidth: () => Math.min(100, io.err.columns()),
  });
  for (const child of command.commands) setOutput(child, io);
}

/**
 * Returns how many words the option `word` takes up, including its value. Returns undefined if it
 * is not one of `options`.
 */
function countOptionWords(options: readonly Option[], word: string): 1 | 2 | undefined {
  const find = (name: string) => options.find(({ short, long }) => name === short || name === long);
  const whole = find(word);
  if (whole !== undefined) return whole.required ? 2 : 1;
  if (word.startsWith("--")) return find(word.split("=")[0]) && 1;
  // Short options can be combined, as in `-vo json` and `-ojson`.
  const first = find(word.slice(0, 2));
  return first && (first.required ? 1 : countOptionWords(options, `-${word.slice(2)}`));
}

/** Returns whether `args` name a command of `program`, after nothing but global options. */
export function hasCommand(program: Command, args: readonly string[]): boolean {
  let at = 0;
  while (args[at]?.startsWith("-")) at += countOptionWords(program.options, args[at]) ?? Infinity;
  return program.commands.some((one) => one.name() === args[at]);
}

/** Number of positional arguments (`lock NAME`) before the child command. */
const BEFORE_COMMAND = 2;

/** Inserts `--` before the child command of `kv lock`, so that later options go to the child. */
function withCommandApart(program: Command, args: readonly string[]): string[] {
  const lock = program.commands.find((command) => command.name() === "lock");
  if (lock === undefined) return [...args];
  const options = [...program.options, ...lock.options];
  let count = 0;
  for (let at = 0; at < args.length && args[at] !== "--"; at++) {
    if (args[at].length > 1 && args[at].startsWith("-")) {
      if (countOptionWords(options, args[at]) === 2) at++;
    } else if (count === 0 && args[at] !== lock.name()) break;
    else if (count++ === BEFORE_COMMAND) return args.toSpliced(at, 0, "--");
  }
  return [...args];
}

/** Runs one command line and returns its exit code. Never throws. */
export async function runProgram(
  program: Command,
  args: readonly string[],
  io: Io,
): Promise<number> {
  try {
    await program.parseAsync(withCommandApart(program, args), { from: "user" });
    return EXIT.ok;
  } catch (error) {
    if (error instanceof CommanderError) {
      // Requested help is not an error. In other cases commander has already printed a message.
      return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    }
    const message = redactSecrets(errorMessage(error));
    if (message !== "") io.err.write(`kv: ${printableLines(message)}\n`);
    if (error instanceof PontoonError && error.code === "unauthorized") {
      io.err.write("Pass a valid token with --token-file or PONTOON_TOKEN.\n");
    }
    return toExitCode(error);
  }
}
