// Launches a node for the local cluster, the tests, the benchmarks and the chaos runner.
//
// The node's standard input is a lifeline: with `--lifeline stdin`, it exits when the launcher dies
// for any reason. Its output goes directly to a log file, so a paused launcher cannot block it.

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { choosePrivateMode } from "../../src/platform/private_files.ts";

/** Size of the log tail that is searched for the reason for an exit. */
const LOG_TAIL_BYTES = 64 * 1024;

/** A program to run. */
export interface Command {
  readonly program: string;
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Working directory. Default: that of the launcher. */
  readonly folder?: string;
}

/** Exit code or terminating signal. Both are null if the process could not be started. */
export interface ExitStatus {
  readonly code: number | null;
  readonly signal: string | null;
}

/** One run of a program. */
export class LoggedProcess {
  /** Resolves when the process has exited. */
  readonly status: Promise<ExitStatus>;
  readonly #child: ChildProcess;
  readonly #logFile: string;
  readonly #logStartBytes: number;
  #exit: ExitStatus | undefined;

  /** Starts the program, and appends its output to `logFile`. */
  constructor(command: Command, logFile: string, { hasOwnSession = false } = {}) {
    this.#logFile = logFile;
    this.#logStartBytes = fileSizeBytes(logFile);
    const log = openSync(logFile, "a", choosePrivateMode(logFile));
    this.#child = spawn(command.program, command.args, {
      cwd: command.folder,
      detached: hasOwnSession,
      env: { ...Deno.env.toObject(), NO_COLOR: "1", ...command.env },
      stdio: ["pipe", log, log],
    });
    closeSync(log);
    // Closing the lifeline of an exited process may raise a broken-pipe error.
    this.#child.stdin?.on("error", () => {});
    this.status = new Promise((resolve) => {
      const done = (exit: ExitStatus) => resolve(this.#exit ??= exit);
      this.#child.on("exit", (code, signal) => done({ code, signal }));
      this.#child.on("error", () => done({ code: null, signal: null }));
    });
  }

  /** The process ID, or NaN if the process could not be started. */
  get pid(): number {
    return this.#child.pid ?? NaN;
  }

  /** The exit status, or undefined while the process is running. */
  get exit(): ExitStatus | undefined {
    return this.#exit;
  }

  /** Sends a signal, unless the process has exited. */
  kill(signal: Deno.Signal): void {
    if (this.#exit !== undefined || this.#child.pid === undefined) return;
    try {
      // After `ChildProcess.kill`, any exit would be reported as caused by a signal.
      Deno.kill(this.#child.pid, signal);
    } catch {
      // The process has just exited.
    }
  }

  closeLifeline(): void {
    this.#child.stdin?.end();
  }

  /** Returns the last error that this run has logged, if any. */
  readLastError(): string | undefined {
    try {
      using file = Deno.openSync(this.#logFile, { read: true });
      const size = file.statSync().size;
      const from = Math.max(this.#logStartBytes, size - LOG_TAIL_BYTES);
      file.seekSync(from, Deno.SeekMode.Start);
      const bytes = new Uint8Array(Math.max(0, size - from));
      let length = 0;
      while (length < bytes.length) {
        const read = file.readSync(bytes.subarray(length));
        if (read === null) break;
        length += read;
      }
      return findLastError(new TextDecoder().decode(bytes.subarray(0, length)));
    } catch {
      return undefined;
    }
  }
}

/** Returns the size of a file, or 0 if it does not exist. */
export function fileSizeBytes(path: string): number {
  try {
    return Deno.statSync(path).size;
  } catch {
    return 0;
  }
}

/**
 * Extracts the reason for a node's exit from its log: the last fatal message, error-level JSON line
 * or uncaught error.
 *
 * @returns Undefined if the log has no such line.
 */
export function findLastError(log: string): string | undefined {
  for (const line of log.split("\n").reverse()) {
    if (line.startsWith("pontoon: ")) return line.slice("pontoon: ".length);
    if (/^(?:error|panic)/.test(line)) return line;
    if (!line.startsWith("{")) continue;
    try {
      const { level, message, error } = JSON.parse(line);
      if (level !== "error") continue;
      return typeof error === "string" ? `${message}: ${error.split("\n")[0]}` : String(message);
    } catch {
      // Skip a truncated line.
    }
  }
  return undefined;
}
