// Assembles the `kv` command tree and its global options, runs a command line, and converts errors
// to exit codes.

import { Command, CommanderError, Option } from "commander";
import { addBackupCommands } from "./commands/backup.ts";
import { addBenchCommand } from "./commands/bench.ts";
import { addClusterCommands } from "./commands/cluster.ts";
import { addCoordinationCommands } from "./commands/coordination.ts";
import { addCompletionCommand } from "./commands/completion.ts";
import { addDenoKvCommands } from "./commands/deno_kv.ts";
import { addExportCommand } from "./commands/export.ts";
import { addImportCommand } from "./commands/import.ts";
import { addFollowCommand } from "./commands/follow.ts";
import { addHistoryCommand } from "./commands/history.ts";
import { addHotCommand } from "./commands/hot.ts";
import { addReadCommands } from "./commands/read.ts";
import { addStatusCommand } from "./commands/status.ts";
import { addTopCommand } from "./commands/top.ts";
import { addWatchCommand } from "./commands/watch.ts";
import { addWriteCommands } from "./commands/write.ts";
import { Context, type GlobalOptions, type Run } from "./context.ts";
import { PONTOON_VERSION } from "../base/version.ts";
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

/** Builds the commander program with all commands registered. */
export function createProgram(io: Io): Command {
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
    .option("--ca <file>", "certificate authority to trust for https:// nodes [PONTOON_CA]")
    .option("--key64", "read key arguments as base64url, for binary keys")
    .option("-v, --verbose", "log every attempt to standard error")
    .version(PONTOON_VERSION, "-V, --version", "print the version")
    .helpCommand("help [command]", "show help for a command")
    .addHelpText("after", EXAMPLES)
    .showHelpAfterError('(run "kv --help" for usage)')
    .configureHelp({ showGlobalOptions: true, sortSubcommands: false });
  addReadCommands(program, run);
  addWatchCommand(program, run);
  addWriteCommands(program, run);
  addCoordinationCommands(program, run);
  addExportCommand(program, run);
  addImportCommand(program, run);
  addBackupCommands(program, run);
  addHistoryCommand(program, run);
  addFollowCommand(program, run);
  addDenoKvCommands(program, run);
  addStatusCommand(program, run);
  addClusterCommands(program, run);
  addBenchCommand(program, run);
  addTopCommand(program, run);
  addHotCommand(program, run);
  addCompletionCommand(program, run);
  setOutput(program, io);
  return program;
}

/** Configures output recursively, because existing subcommands do not inherit these settings. */
function setOutput(command: Command, io: Io): void {
  command.exitOverride().configureOutput({
    writeOut: (text) => io.out.write(text),
    writeErr: (text) => io.err.write(text),
    getOutHelpWidth: () => Math.min(100, io.out.columns()),
    getErrHelpWidth: () => Math.min(100, io.err.columns()),
  });
  for (const child of command.commands) setOutput(child, io);
}

/** Number of positional arguments (`lock NAME`) before the child command. */
const BEFORE_COMMAND = 2;

/** Inserts `--` before the child command of `kv lock`, so that later options go to the child. */
function withCommandApart(program: Command, args: readonly string[]): string[] {
  const lock = program.commands.find((command) => command.name() === "lock")!;
  const options = [...program.options, ...lock.options];
  const takesNext = (word: string): boolean => {
    const option = options.find(({ short, long }) => word === short || word === long);
    if (option !== undefined || word.startsWith("--")) return option?.required === true;
    // Short options can be combined, as in `-vo json`.
    const first = options.find(({ short }) => short === word.slice(0, 2));
    return first !== undefined && !first.required && takesNext(`-${word.slice(2)}`);
  };
  let count = 0;
  for (let at = 0; at < args.length && args[at] !== "--"; at++) {
    if (args[at].length > 1 && args[at].startsWith("-")) {
      if (takesNext(args[at])) at++;
    } else if (count === 0 && args[at] !== lock.name()) break;
    else if (count++ === BEFORE_COMMAND) return args.toSpliced(at, 0, "--");
  }
  return [...args];
}

/** Runs one command line and returns its exit code. Never throws. */
export async function runCommandLine(args: readonly string[], io: Io): Promise<number> {
  try {
    const program = createProgram(io);
    await program.parseAsync(withCommandApart(program, args), { from: "user" });
    return EXIT.ok;
  } catch (error) {
    if (error instanceof CommanderError) {
      // Requested help is not an error. In other cases commander has already printed a message.
      return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    }
    const message = errorMessage(error);
    if (message !== "") io.err.write(`kv: ${printableLines(message)}\n`);
    return toExitCode(error);
  }
}
