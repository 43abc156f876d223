// Tracks all processes of a third-party program by scanning the process table.
//
// A program may fork, leave its process group and overwrite its environment with a process title,
// as PostgreSQL and Valkey do. A process therefore belongs to the program if it has the marker in
// its environment, has a parent that belongs to the program, is in a root process's session, or
// belonged at an earlier scan. Without `/proc` the marker is invisible, so a daemon is lost if its
// parent exits between two scans.

import process from "node:process";
import { sleep } from "../../base/sleep.ts";
import { hasProc, listProcesses, type ProcessInfo } from "../process_table.ts";

/** Name of the environment variable that marks a program's processes. */
export const MARK = "PONTOON_CHAOS_MARK";

/** Maximum number of kill rounds, in case a program forks faster than it is killed. */
const ROUNDS_MAX = 100;
const ROUND_MS = 20;
/**
 * Number of scans after which an unrelated process is no longer read, because reading all of `/proc`
 * stalls the clients. One scan is not enough: a process has no environment during `exec`.
 */
const UNRELATED_SCANS = 2;

function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has just exited.
  }
}

/** The processes of one program. Call `scan` periodically to keep track of those that detach. */
export class ProcessTree {
  readonly #mark: string;
  /** Root processes. Each is the leader of a session and of a process group. */
  readonly #leaders = new Set<number>();
  /** Start times of the known processes, by PID. */
  #known = new Map<number, string>();
  /** Number of consecutive scans that found a process to be unrelated, by PID. */
  #unrelated = new Map<number, number>();

  /** @param mark prefix of the {@linkcode MARK} value in the program's environment */
  constructor(mark: string) {
    this.#mark = `${MARK}=${mark}`;
  }

  /** Adds a newly started root process. */
  add(leader: number): void {
    this.#leaders.add(leader);
    this.#unrelated.delete(leader);
  }

  /** Rescans and returns the program's live processes. */
  scan(): readonly ProcessInfo[] {
    const countScans = (pid: number) => this.#unrelated.get(pid) ?? 0;
    // `ps` lists every process anyway, and scans are too rare there to notice a reused PID.
    const scansMax = hasProc() ? UNRELATED_SCANS : Infinity;
    const { pids, wanted } = listProcesses((pid) => countScans(pid) < scansMax);
    const own = new Map<number, ProcessInfo>();
    const isMarked = ({ environment }: ProcessInfo) =>
      environment.startsWith(this.#mark) || environment.includes(`\0${this.#mark}`);
    for (let before = -1; before !== own.size;) {
      before = own.size;
      for (const one of wanted) {
        if (own.has(one.pid)) continue;
        const belongs = this.#known.get(one.pid) === one.startedAt || own.has(one.parent) ||
          this.#leaders.has(one.leader) || isMarked(one);
        if (belongs) own.set(one.pid, one);
      }
    }
    this.#known = new Map([...own.values()].map(({ pid, startedAt }) => [pid, startedAt]));
    this.#unrelated = new Map(
      pids.filter((pid) => !own.has(pid)).map((pid) => [pid, countScans(pid) + 1]),
    );
    return [...own.values()];
  }

  /** IDs of the processes at the last scan. */
  get pids(): readonly number[] {
    return [...this.#known.keys()];
  }

  get alive(): boolean {
    return this.scan().length > 0;
  }

  signal(signal: NodeJS.Signals): void {
    for (const { pid } of this.scan()) send(pid, signal);
  }

  /**
   * Sends SIGKILL until no process is left. Rejects with the surviving PIDs after `ROUNDS_MAX`
   * rounds.
   */
  async kill(): Promise<void> {
    for (let round = 0; round < ROUNDS_MAX; round++) {
      this.signal("SIGKILL");
      if (!this.alive) return;
      await sleep(ROUND_MS);
    }
    throw new Error(`Cannot kill the processes ${this.scan().map(({ pid }) => pid).join(", ")}`);
  }

  /** True if the kernel reports every process as stopped. */
  get stopped(): boolean {
    return this.scan().every(({ isStopped }) => isStopped);
  }
}
