// Controls the process of one node. It runs in its own session and writes its output directly to a
// log file.
//
// The node exits when its stdin closes, so that it does not outlive the runner. A paused process
// cannot notice that, so on Linux it also gets a parent-death signal.

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync } from "node:fs";
import { until } from "../../scripts/support/wait.ts";

/** A program to run. */
export interface Command {
  readonly program: string;
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Working directory. Default: that of the runner. */
  readonly folder?: string;
}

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
/** Size of the log tail that is searched for the exit reason. */
const LOG_TAIL_BYTES = 16 * 1024;

export class NodeProcess implements NodeControl {
  readonly #logFile: string;
  readonly #onOwnEnd: (code: number) => void;
  #requested = false;
  #child: ChildProcess | undefined;
  #ended: Promise<number> = Promise.resolve(0);

  /**
   * `onOwnEnd` is called with the exit code (-1 for a signal) if the process exits unexpectedly.
   */
  constructor(logFile: string, onOwnEnd: (code: number) => void = () => {}) {
    this.#logFile = logFile;
    this.#onOwnEnd = onOwnEnd;
  }

  get running(): boolean {
    return this.#child !== undefined;
  }

  get lastWords(): string {
    const lines = new TextDecoder().decode(readFileSync(this.#logFile).subarray(-LOG_TAIL_BYTES))
      .split("\n");
    return lines.findLast((line) => /"level":"error"|^pontoon: |^error|^panic/.test(line)) ?? "";
  }

  start(command: Command): void {
    if (this.#child !== undefined) return;
    const guarded = Deno.build.os === "linux" && existsSync(SETPRIV);
    const [program, ...args] = guarded
      ? [SETPRIV, "--pdeathsig", "KILL", command.program, ...command.args]
      : [command.program, ...command.args];
    const log = openSync(this.#logFile, "a");
    const child = spawn(program!, args, {
      detached: true,
      cwd: command.folder,
      env: { ...Deno.env.toObject(), NO_COLOR: "1", ...command.env },
      stdio: ["pipe", log, log],
    });
    closeSync(log);
    // Closing the stdin of an exited process may report a broken pipe.
    child.stdin?.on("error", () => {});
    this.#child = child;
    this.#requested = false;
    this.#ended = new Promise((resolve) => {
      const settle = (code: number) => {
        if (this.#child !== child) return;
        this.#child = undefined;
        resolve(code);
        if (!this.#requested) this.#onOwnEnd(code);
      };
      child.on("exit", (code) => settle(code ?? -1));
      child.on("error", () => settle(-1));
    });
  }

  async kill(): Promise<void> {
    this.#requested = true;
    this.#signal("SIGKILL");
    await this.#ended;
  }

  async terminate(timeoutMs: number): Promise<number> {
    this.#requested = true;
    this.#signal("SIGTERM");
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
    const pid = this.#child?.pid;
    if (pid === undefined) return;
    this.#signal("SIGSTOP");
    await until("the process is stopped", PAUSE_TIMEOUT_MS, () => {
      if (this.#child?.pid !== pid) return true;
      const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
      return stat.slice(stat.lastIndexOf(")") + 2).startsWith("T");
    });
  }

  resume(): void {
    this.#signal("SIGCONT");
  }

  /**
   * Sends a signal by PID. After `child.kill()`, any exit would be reported as caused by a signal.
   */
  #signal(signal: Deno.Signal): void {
    const pid = this.#child?.pid;
    if (pid === undefined) return;
    try {
      Deno.kill(pid, signal);
    } catch {
      // The process has just exited.
    }
  }
}
