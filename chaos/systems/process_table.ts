// Reads this machine's live processes: from `/proc` on Linux, and with `ps` elsewhere, as on macOS.

import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";

/**
 * Returns whether a read is cheap and shows environments. Without `/proc`, each read starts a program.
 * The question needs all permissions, which the report server lacks, so it is not asked at load time.
 */
export function hasProc(): boolean {
  return existsSync("/proc/self/environ");
}

export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  /** The leader of the session. Without `/proc`, the leader of the process group. */
  readonly leader: number;
  readonly isStopped: boolean;
  /** The start time, which distinguishes processes that reuse a PID. */
  readonly startedAt: string;
  /** The variables, each followed by a zero byte. Empty without `/proc`. */
  readonly environment: string;
}

function readFromProc(pid: number): ProcessInfo | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    if (fields[0] === "Z" || fields[0] === "X") return undefined;
    return {
      pid,
      parent: Number(fields[1]),
      leader: Number(fields[3]),
      isStopped: /^[Tt]/.test(fields[0]!),
      startedAt: fields[19]!,
      environment: readFileSync(`/proc/${pid}/environ`, "latin1"),
    };
  } catch {
    // The process has just exited.
    return undefined;
  }
}

function listWithPs(): ProcessInfo[] {
  const columns = ["pid", "ppid", "pgid", "stat", "lstart"].flatMap((name) => ["-o", `${name}=`]);
  const { stdout, error } = spawnSync("ps", ["-A", ...columns], { encoding: "utf8" });
  if (error) throw new Error(`Cannot list the processes without /proc or ps: ${error.message}`);
  const rows = stdout.matchAll(/^ *(\d+) +(\d+) +(\d+) +([^Z ]\S*) +(.*)$/gm);
  return [...rows].map(([, pid, parent, group, state, startedAt]) => ({
    pid: Number(pid),
    parent: Number(parent),
    leader: Number(group),
    isStopped: /^[Tt]/.test(state!),
    startedAt: startedAt!,
    environment: "",
  }));
}

/** Returns a process, or undefined if it has exited. */
export function readProcess(pid: number): ProcessInfo | undefined {
  return hasProc() ? readFromProc(pid) : listWithPs().find((one) => one.pid === pid);
}

/** Lists the IDs of all processes, and the details of those for which `isWanted` holds. */
export function listProcesses(
  isWanted: (pid: number) => boolean,
): { readonly pids: number[]; readonly wanted: ProcessInfo[] } {
  if (!hasProc()) {
    const all = listWithPs();
    return { pids: all.map(({ pid }) => pid), wanted: all.filter(({ pid }) => isWanted(pid)) };
  }
  const pids = readdirSync("/proc").filter((name) => /^\d+$/.test(name)).map(Number);
  return { pids, wanted: pids.filter(isWanted).flatMap((pid) => readFromProc(pid) ?? []) };
}
