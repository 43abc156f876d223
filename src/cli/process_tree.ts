// Runs a command for `kv lock` or `kv watch`, and signals and waits for it together with all its
// descendants. Windows has neither process groups nor `ps`. There, every signal ends the tree at
// once, and only the command itself is awaited.

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { constants } from "node:os";
import process from "node:process";
import type { Signal } from "./io.ts";
import { setTimeout as sleep } from "node:timers/promises";

const IS_WINDOWS = Deno.build.os === "windows";
const POLL_INTERVAL_MS = 50;
/** Conventional shell exit codes. */
const NOT_RUN = 126;
const NOT_FOUND = 127;
const ENDED_BY_SIGNAL = 128;

export interface TreeOptions {
  readonly env: Readonly<Record<string, string>>;
  /**
   * Whether to start a new process group, which identifies all descendants. This must be false on a
   * terminal, which sends input and signals to one group only, and on Windows. Descendants are then
   * found by parent PID, which works only while their parent is alive.
   */
  readonly isApart: boolean;
}

/** The command could not be started. `code` is the exit code that a shell would use. */
export class NotRun extends Error {
  constructor(readonly code: number, message: string) {
    super(message);
  }
}

export class ProcessTree {
  readonly #root: ChildProcess;
  readonly #isApart: boolean;
  /** PIDs of all processes seen in the tree so far. */
  readonly #known = new Set<number>();
  /** The root's exit code, or 128 plus the number of the signal that killed it. */
  readonly #exit: Promise<number>;

  constructor(command: string, args: readonly string[], { env, isApart }: TreeOptions) {
    const root = spawn(command, args, { stdio: "inherit", env, detached: isApart });
    this.#root = root;
    this.#isApart = isApart;
    if (root.pid !== undefined) this.#known.add(root.pid);
    this.#exit = new Promise((resolve, reject) => {
      root.on("error", (cause: Error & { code?: string }) => {
        const code = cause.code === "ENOENT" ? NOT_FOUND : NOT_RUN;
        reject(new NotRun(code, `Cannot run ${command}: ${cause.message}`));
      });
      root.on("exit", (code, signal) => {
        resolve(code ?? ENDED_BY_SIGNAL + constants.signals[signal!]);
      });
    });
  }

  signal(signal: Signal | "SIGKILL"): void {
    const pid = this.#root.pid;
    if (pid === undefined) return;
    if (IS_WINDOWS) this.#endOnWindows(pid);
    else if (this.#isApart) send(-pid, signal);
    else for (const member of this.#members() ?? [pid]) send(member, signal);
  }

  #endOnWindows(pid: number): void {
    // Windows soon reuses the PID of a process that has exited.
    if (this.#root.exitCode !== null || this.#root.signalCode !== null) return;
    const { status } = spawnSync("taskkill", ["/pid", String(pid), "/t", "/f"], {
      stdio: "ignore",
    });
    if (status !== 0) send(pid, "SIGKILL");
  }

  /** Returns the exit code once the whole tree has exited. Rejects with {@linkcode NotRun}. */
  async ended(): Promise<number> {
    const code = await this.#exit;
    while (this.#isRunning()) await sleep(POLL_INTERVAL_MS);
    return code;
  }

  /** Reports whether any descendant is still running after the root has exited. */
  #isRunning(): boolean {
    if (this.#isApart && !send(-this.#root.pid!, 0)) return false;
    const members = this.#members();
    return members === undefined ? this.#isApart : members.length > 0;
  }

  /**
   * Returns the tree's live PIDs, or undefined without `ps`. Zombies are excluded, because they
   * keep a process group alive indefinitely if nothing reaps them.
   */
  #members(): number[] | undefined {
    if (IS_WINDOWS) return undefined;
    const { stdout } = spawnSync("ps", ["-A", "-o", "pid=,ppid=,pgid=,stat="], {
      encoding: "utf8",
    });
    if (!stdout) return undefined;
    const living = stdout.trim().split("\n").map((line) => line.trim().split(/\s+/))
      .filter(([, , , state]) => !state.startsWith("Z"))
      .map(([pid, parent, group]) => ({ pid: +pid, parent: +parent, group: +group }));
    const known = this.#known;
    const isOwn = ({ pid, parent, group }: (typeof living)[number]) =>
      known.has(pid) || (this.#isApart ? group === this.#root.pid : known.has(parent));
    for (let count = 0; count < known.size;) {
      count = known.size;
      for (const process of living) if (isOwn(process)) known.add(process.pid);
    }
    return living.filter(isOwn).map(({ pid }) => pid);
  }
}

/** Signals a process, or a group if `pid` is negative. Returns false on failure. */
function send(pid: number, signal: Signal | "SIGKILL" | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}
