// Implements `NodeControl` for a user's program, treating the root process and all its descendants
// as one node. Output goes to a `BoundedLog`, and stdin stays open while the runner is alive.

import { type ChildProcess, spawn } from "node:child_process";
import process from "node:process";
import { sleep, until } from "../../base/sleep.ts";
import type { Command, NodeControl } from "../node_process.ts";
import { hasProc } from "../process_table.ts";
import { BoundedLog } from "./log.ts";
import { MARK, ProcessTree } from "./process_tree.ts";

/** Timeout for SIGSTOP to take effect. It is generous to allow for a loaded machine. */
const PAUSE_TIMEOUT_MS = 5000;
/** Polling interval for the exit of a daemon whose root process has exited. */
const POLL_MS = 200;
/** Interval between scans for descendants, which become untraceable once they detach. */
const SCAN_INTERVAL_MS = 500;

/** Maximum length of the log line that is quoted as the exit reason. */
const REASON_CHARACTERS_MAX = 300;

export class ProgramProcess implements NodeControl {
  readonly #log: BoundedLog;
  readonly #mark: string;
  readonly #tree: ProcessTree;
  #scanTimer: ReturnType<typeof setInterval> | undefined;
  readonly #onOwnEnd: (code: number) => void;
  readonly #onStart: (pid: number) => void;
  #requested = false;
  #child: ChildProcess | undefined;
  #ended: Promise<number> = Promise.resolve(0);

  /**
   * @param mark environment marker that identifies this node's processes
   * @param onStart called with the PID of each root process
   * @param onOwnEnd called with the exit code (-1 for a signal) on an unexpected exit
   */
  constructor(
    logFile: string,
    mark: string,
    onStart: (pid: number) => void,
    onOwnEnd: (code: number) => void,
  ) {
    this.#log = new BoundedLog(logFile);
    this.#mark = mark;
    this.#tree = new ProcessTree(mark);
    this.#onStart = onStart;
    this.#onOwnEnd = onOwnEnd;
  }

  get running(): boolean {
    return this.#child !== undefined;
  }

  get lastWords(): string {
    return this.#log.lastLine.slice(0, REASON_CHARACTERS_MAX);
  }

  pids(): readonly number[] {
    return this.#tree.pids;
  }

  /** The root process. Its standard streams must be claimed before the next event loop turn. */
  protected get child(): ChildProcess | undefined {
    return this.#child;
  }

  protected get log(): BoundedLog {
    return this.#log;
  }

  start({ program, args, env, folder }: Command): void {
    if (this.#child !== undefined) return;
    const child = spawn(program, args, {
      detached: true,
      ...(folder === undefined ? {} : { cwd: folder }),
      // Disable Python's output buffering, because a kill would lose the buffer.
      env: { ...process.env, NO_COLOR: "1", PYTHONUNBUFFERED: "1", ...env, [MARK]: this.#mark },
      stdio: ["pipe", "pipe", "pipe"],
    });
    this.#child = child;
    this.#requested = false;
    child.stdin!.on("error", () => {});
    this.listen(child);
    if (child.pid !== undefined) {
      this.#tree.add(child.pid);
      this.#onStart(child.pid);
    }
    // Running `ps` that often would stall the clients.
    if (hasProc()) this.#scanTimer ??= setInterval(() => this.#tree.scan(), SCAN_INTERVAL_MS);
    this.#ended = new Promise((resolve) => {
      let hasCrashed = false;
      const settle = (code: number) => {
        if (this.#child !== child) return;
        this.#child = undefined;
        child.stdin!.destroy();
        resolve(code);
        if (hasCrashed || !this.#requested) this.#onOwnEnd(code);
      };
      child.on("exit", (code) => {
        // A kill that arrives while the descendants are being ended must not excuse the crash.
        hasCrashed = code !== 0 && !this.#requested;
        this.#outlived(code ?? -1).then(settle);
      });
      child.on("error", (cause) => {
        this.#log.write(new TextEncoder().encode(`Cannot start ${program}: ${cause.message}\n`));
        settle(-1);
      });
    });
  }

  /** Connects the program's output to the log. */
  protected listen(child: ChildProcess): void {
    for (const stream of [child.stdout!, child.stderr!]) {
      stream.on("data", (chunk: Uint8Array) => this.#log.write(chunk));
      stream.on("error", () => {});
    }
  }

  /**
   * Handles the exit of the root process. After exit code 0 the program may have daemonized, so
   * this waits for its descendants. After a failure, the remaining descendants are killed.
   */
  async #outlived(code: number): Promise<number> {
    while (code === 0 && !this.#requested && this.#tree.alive) {
      await sleep(POLL_MS);
    }
    if (!this.#requested) await this.#tree.kill().catch(() => {});
    return code;
  }

  async kill(): Promise<void> {
    this.#requested = true;
    // A scan takes milliseconds, in which the program could pass the moment that a fault aims at.
    // SIGKILL has to wait for the scan, because it would orphan the children.
    this.#child?.kill("SIGSTOP");
    await this.#tree.kill();
    await this.#ended;
  }

  async terminate(timeoutMs: number): Promise<number> {
    this.#requested = true;
    this.#tree.signal("SIGTERM");
    try {
      await until("the program has exited", timeoutMs, () => !this.#tree.alive);
    } catch {
      await this.kill();
      throw new Error(`the program did not exit within ${timeoutMs} ms of SIGTERM`);
    }
    return await this.#ended;
  }

  async pause(): Promise<void> {
    if (this.#child === undefined) return;
    // Signal in every round, to catch children that were forked just before the parent stopped.
    await until("the program is stopped", PAUSE_TIMEOUT_MS, () => {
      this.#tree.signal("SIGSTOP");
      return this.#tree.stopped;
    });
  }

  resume(): void {
    this.#tree.signal("SIGCONT");
  }

  /** Stops scanning and closes the log. Called once, after the final exit. */
  close(): void {
    clearInterval(this.#scanTimer);
    this.#log.close();
  }
}
