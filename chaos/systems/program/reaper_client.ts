// Client for the reaper process (`reaper.ts`). It starts the reaper on first use and registers
// every node's root process with it.

import { type ChildProcess, spawn } from "node:child_process";
import { denoCommand, localPath } from "../deno_command.ts";
import type { NodeLocation } from "../network_layout.ts";
import { ProgramProcess } from "./process.ts";

const SCRIPT = localPath("./reaper.ts", import.meta.url);
/** Deno requires all permissions for reading `/proc/PID/environ`. */
const PERMISSIONS = ["--allow-all"];

export class ReaperClient {
  readonly mark = crypto.randomUUID();
  #child: ChildProcess | undefined;
  #ended: Promise<unknown> | undefined;

  /** Registers a process group leader whose processes must not outlive the runner. */
  watch(pid: number): void {
    this.#child ??= this.#start();
    this.#child.stdin!.write(`${pid}\n`);
  }

  /** Creates a {@linkcode ProgramProcess} whose processes are registered with the reaper. */
  process({ name, logFile }: NodeLocation, onOwnEnd: (code: number) => void): ProgramProcess {
    const mark = `${this.mark}.${name}.`;
    return new ProgramProcess(logFile, mark, (pid) => this.watch(pid), onOwnEnd);
  }

  #start(): ChildProcess {
    const { program, args } = denoCommand(PERMISSIONS, SCRIPT, [this.mark]);
    // Start a new session, so that terminal signals to the runner do not reach the reaper.
    const child = spawn(program, args, { detached: true, stdio: ["pipe", "ignore", "inherit"] });
    child.stdin!.on("error", () => {});
    this.#ended = new Promise((resolve) => child.on("exit", resolve).on("error", resolve));
    return child;
  }

  /** Closes the reaper's stdin and waits until it has killed all marked processes and exited. */
  async close(): Promise<void> {
    this.#child?.stdin?.end();
    await this.#ended;
  }
}
