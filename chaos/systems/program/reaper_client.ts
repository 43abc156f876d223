// Client for the reaper process (`reaper.ts`). It starts the reaper before the first node, and
// registers every node's root process with it.

import { type ChildProcess, spawn } from "node:child_process";
import { denoCommand, localPath } from "../deno_command.ts";
import type { NodeLocation } from "../network_layout.ts";
import { ProgramProcess } from "./process.ts";

const SCRIPT = localPath("./reaper.ts", import.meta.url);
/** Deno requires all permissions for reading `/proc/PID/environ`. */
const PERMISSIONS = ["--allow-all"];

export class ReaperClient {
  readonly #mark = crypto.randomUUID();
  #child: ChildProcess | undefined;
  #ended: Promise<unknown> | undefined;

  /**
   * Returns the marker for the environment of the node `name`. The reaper starts now, because the
   * runner may be killed between the start of a process and its registration.
   */
  createMark(name: string): string {
    this.#child ??= this.#start();
    return `${this.#mark}.${name}.`;
  }

  /** Registers the process group leader of a marked node, which may overwrite its environment. */
  watch(pid: number): void {
    this.#child!.stdin!.write(`${pid}\n`);
  }

  /** Creates a {@linkcode ProgramProcess} whose processes are registered with the reaper. */
  process({ name, logFile }: NodeLocation, onOwnEnd: (code: number) => void): ProgramProcess {
    return new ProgramProcess(logFile, this.createMark(name), (pid) => this.watch(pid), onOwnEnd);
  }

  #start(): ChildProcess {
    const { program, args } = denoCommand(PERMISSIONS, SCRIPT, [this.#mark]);
    // Start a new session, so that terminal signals to the runner do not reach the reaper.
    const child = spawn(program, args, { detached: true, stdio: ["pipe", "ignore", "inherit"] });
    child.stdin!.on("error", () => {});
    this.#ended = new Promise((resolve) => child.on("exit", resolve).on("error", resolve));
    return child;
  }

  /** Closes the reaper's stdin and waits until it has killed all marked processes and exited. */
  async close(): Promise<void> {
    if (this.#child?.stdin?.writableEnded === false) this.#child.stdin.end("done\n");
    await this.#ended;
  }
}
