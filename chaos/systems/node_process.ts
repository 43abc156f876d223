// Controls the process of one node through its restarts. It runs in its own session.
//
// The node exits when its stdin closes, so that it does not outlive the runner. A paused process
// cannot notice that, so on Linux it also gets a parent-death signal.

import { existsSync } from "node:fs";
import { type Command, LoggedProcess } from "../../scripts/support/logged_process.ts";
import { until } from "../../scripts/support/wait.ts";
import { readProcess } from "./process_table.ts";

export type { Command };

/** Operations on the process of a node. */
export interface NodeControl {
  /** True while the process exists, even if paused. */
  readonly running: boolean;
  /** The last error message in the node's log, or "" if there is none. */
  readonly lastWords: string;
  /** Returns the IDs of the node's processes, if it is a third-party program. */
  pids?(): readonly number[];
  /** Starts the process unless it is already running. */
  start(command: Command): void;
  /** Sends SIGKILL and waits for the process to exit. */
  kill(): Promise<void>;
  /**
   * Sends SIGTERM and resolves to the exit code (-1 for a signal). Kills and rejects on timeout.
   */
  terminate(timeoutMs: number): Promise<number>;
  /** Sends SIGSTOP and waits until the kernel reports the process as stopped. */
  pause(): Promise<void>;
  resume(): void;
  /** Releases resources. Called once, after the final exit. */
  close?(): void;
}

/** The util-linux tool that sets the parent-death signal. */
const SETPRIV = "/usr/bin/setpriv";
/** Timeout for SIGSTOP to take effect. It is generous to allow for a loaded machine. */
const PAUSE_TIMEOUT_MS = 5000;

export class NodeProcess implements NodeControl {
  readonly #logFile: string;
  readonly #onOwnEnd: (code: number) => void;
  #requested = false;
  #process: LoggedProcess | undefined;
  #ended: Promise<number> = Promise.resolve(0);

  /**
   * `onOwnEnd` is called with the exit code (-1 for a signal) if the process exits unexpectedly.
   */
  constructor(logFile: string, onOwnEnd: (code: number) => void = () => {}) {
    this.#logFile = logFile;
    this.#onOwnEnd = onOwnEnd;
  }

  get running(): boolean {
    return this.#process !== undefined && this.#process.exit === undefined;
  }

  get lastWords(): string {
    return this.#process?.readLastError() ?? "";
  }

  start(command: Command): void {
    if (this.running) return;
    if (Deno.build.os === "linux" && existsSync(SETPRIV)) {
      const args = ["--pdeathsig", "KILL", command.program, ...command.args];
      command = { ...command, program: SETPRIV, args };
    }
    this.#process = new LoggedProcess(command, this.#logFile, { hasOwnSession: true });
    this.#requested = false;
    this.#ended = this.#process.status.then(({ code }) => {
      if (!this.#requested) this.#onOwnEnd(code ?? -1);
      return code ?? -1;
    });
  }

  async kill(): Promise<void> {
    this.#requested = true;
    this.#process?.kill("SIGKILL");
    await this.#ended;
  }

  async terminate(timeoutMs: number): Promise<number> {
    this.#requested = true;
    this.#process?.kill("SIGTERM");
    let timer: ReturnType<typeof setTimeout> | undefined;
    const late = new Promise<undefined>((resolve) => {
      timer = setTimeout(() => resolve(undefined), timeoutMs);
    });
    const code = await Promise.race([this.#ended, late]);
    clearTimeout(timer);
    if (code !== undefined) return code;
    await this.kill();
    throw new Error(`the process did not exit within ${timeoutMs} ms of SIGTERM`);
  }

  async pause(): Promise<void> {
    const process = this.#process;
    if (process === undefined) return;
    process.kill("SIGSTOP");
    await until(
      "the process is stopped",
      PAUSE_TIMEOUT_MS,
      () => process.exit !== undefined || readProcess(process.pid)?.isStopped,
    );
  }

  resume(): void {
    this.#process?.kill("SIGCONT");
  }
}
