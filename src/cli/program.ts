// Assembles the whole command tree of `kv`.

import type { Command } from "commander";
import { assembleProgram, runProgram } from "./command_line.ts";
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
import { addEdgesCommand } from "./commands/edges.ts";
import { addHotCommand } from "./commands/hot.ts";
import { addOutboxCommand } from "./commands/outbox.ts";
import { addReadCommands } from "./commands/read.ts";
import { addStatusCommand } from "./commands/status.ts";
import { addTopCommand } from "./commands/top.ts";
import { addWatchCommand } from "./commands/watch.ts";
import { addWriteCommands } from "./commands/write.ts";
import type { Io } from "./io.ts";

/** The groups of commands, in the order of the help. */
const GROUPS = [
  addReadCommands,
  addWatchCommand,
  addWriteCommands,
  addCoordinationCommands,
  addExportCommand,
  addImportCommand,
  addBackupCommands,
  addHistoryCommand,
  addFollowCommand,
  addDenoKvCommands,
  addStatusCommand,
  addClusterCommands,
  addBenchCommand,
  addTopCommand,
  addHotCommand,
  addEdgesCommand,
  addOutboxCommand,
  addCompletionCommand,
];

/** Builds the commander program with all commands registered. */
export function createProgram(io: Io): Command {
  return assembleProgram(GROUPS, io);
}

/** Runs one command line and returns its exit code. Never throws. */
export function runCommandLine(args: readonly string[], io: Io): Promise<number> {
  return runProgram(createProgram(io), args, io);
}
