// Detects when the npm launcher above `deno task` exits or is interrupted. Under
// `npx -y deno task cluster`, the runner's ancestors are the task, a shell and npx, and a signal
// sent to npx does not get past the shell. A failed read of the process table never triggers a
// stop.

import { basename } from "node:path";
import { type ProcessInfo, readArguments, readProcesses } from "./process_table.ts";

const POLL_INTERVAL_MS = 400;
/**
 * Maximum number of ancestors to inspect: the task, npm's Deno wrapper, a shell and npx, plus one
 * spare.
 */
const LEVELS_MAX = 5;
/** A longer gap between polls means that the machine or this process was paused. */
const PAUSE_MS = 5000;
/** Drift between the wall and monotonic clocks that indicates a suspend or a clock change. */
const CLOCK_JUMP_MS = 1000;
const LAUNCHERS = new Set(["npm", "npx", "pnpm", "yarn", "bun", "bunx"]);
const SHELLS = new Set(["sh", "dash", "bash"]);
const BETWEEN = new Set(["deno", "node", ...SHELLS]);

/** An ancestor process whose exit stops the runner. */
export interface Ancestor {
  readonly pid: number;
  readonly parentPid: number;
  readonly program: "launcher" | "shell" | "other";
}

/** Returns the program's name. For a launcher script run by Node, returns the launcher's name. */
function programName(args: readonly string[]): string {
  // npm sets its process title to "npm exec deno …" as a single argument.
  const name = basename(args[0]?.split(" ")[0] ?? "");
  if (name !== "node") return name;
  const script = basename(args[1] ?? "").replace(/\.[cm]?js$/, "").replace(/-cli$/, "");
  return LAUNCHERS.has(script) ? script : name;
}

/**
 * Classifies a process by its arguments. Returns undefined if it cannot be part of a launcher
 * chain.
 */
export function classifyProcess(args: readonly string[]): Ancestor["program"] | undefined {
  const name = programName(args);
  if (LAUNCHERS.has(name)) return "launcher";
  // A shell without `-c` is interactive and ends the chain, because the cluster may outlive it.
  if (SHELLS.has(name)) return args[1] === "-c" ? "shell" : undefined;
  return BETWEEN.has(name) ? "other" : undefined;
}

/**
 * Returns the ancestors from `pid` up to the npm launcher, or an empty array if there is no
 * launcher.
 */
export async function findLauncherChain(pid: number): Promise<Ancestor[]> {
  const chain: Ancestor[] = [];
  for (let level = 0; level < LEVELS_MAX && pid > 1; level++) {
    const [table, args] = await Promise.all([readProcesses([pid]), readArguments(pid)]);
    const info = table?.get(pid);
    const program = classifyProcess(args);
    if (info === undefined || program === undefined) return [];
    chain.push({ pid, parentPid: info.parentPid, program });
    if (program === "launcher") return chain;
    pid = info.parentPid;
  }
  return [];
}

/**
 * Compares successive snapshots of the launcher chain to detect an exit or an interrupt.
 *
 * npx forwards an interrupt to its shell, but a POSIX shell defers it until its command exits,
 * which never happens here. The only visible effect is one extra voluntary context switch of the
 * otherwise sleeping shell.
 */
export class LauncherMonitor {
  readonly #chain: readonly Ancestor[];
  #last: ReadonlyMap<number, ProcessInfo> | undefined;

  constructor(chain: readonly Ancestor[]) {
    this.#chain = chain;
  }

  /**
   * Returns the reason to stop, or undefined to keep running.
   *
   * @param table The current process table.
   * @param undisturbed False if a pause may have woken the processes since the previous snapshot.
   */
  check(table: ReadonlyMap<number, ProcessInfo>, undisturbed: boolean): string | undefined {
    const last = this.#last;
    this.#last = table;
    for (const { pid, parentPid, program } of this.#chain) {
      const info = table.get(pid);
      // The launcher itself may be reparented when its own shell exits, and it keeps running then.
      const moved = program !== "launcher" && info?.parentPid !== parentPid;
      if (info === undefined || !info.alive || moved) {
        return "the launching command is gone";
      }
    }
    const paused = (one: ReadonlyMap<number, ProcessInfo>) =>
      this.#chain.some(({ pid }) => one.get(pid)?.paused);
    if (!undisturbed || last === undefined || paused(last) || paused(table)) return undefined;
    const woken = this.#chain.some(({ pid, program }) =>
      program === "shell" && table.get(pid)?.sleeps !== last.get(pid)?.sleeps
    );
    return woken ? "the launching command was interrupted" : undefined;
  }
}

/** Detects whether the machine or this process was paused between two calls. */
class PauseDetector {
  #monotonicMs = performance.now();
  #wallMs = Date.now();
  #continued = false;

  constructor() {
    Deno.addSignalListener("SIGCONT", () => this.#continued = true);
  }

  paused(): boolean {
    const monotonicMs = performance.now();
    const wallMs = Date.now();
    const elapsedMs = monotonicMs - this.#monotonicMs;
    const jumpMs = Math.abs(wallMs - this.#wallMs - elapsedMs);
    const paused = this.#continued || elapsedMs > PAUSE_MS || jumpMs > CLOCK_JUMP_MS;
    this.#monotonicMs = monotonicMs;
    this.#wallMs = wallMs;
    this.#continued = false;
    return paused;
  }
}

/**
 * Calls `onGone` once, with a reason, when the npm launcher above `parentPid` exits or, if `infers`
 * is set, appears to have been interrupted. Does nothing without a launcher, and does not keep this
 * process alive.
 */
export async function watchLauncher(
  parentPid: number,
  onGone: (cause: string) => void,
  infers = true,
): Promise<void> {
  const chain = await findLauncherChain(parentPid);
  if (chain.length === 0) return;
  const check = new LauncherMonitor(chain);
  const pauses = new PauseDetector();
  const pids = chain.map(({ pid }) => pid);
  const poll = async () => {
    const table = await readProcesses(pids);
    const undisturbed = !pauses.paused() && infers;
    const cause = table && check.check(table, undisturbed);
    if (cause !== undefined) return onGone(cause);
    Deno.unrefTimer(setTimeout(poll, POLL_INTERVAL_MS));
  };
  await poll();
}
