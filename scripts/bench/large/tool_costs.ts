// The elapsed time and the CPU time of a bulk job, which needs Linux.

import { cpuMs } from "../../support/cluster.ts";
import { ownCpuMs, timeMs } from "../support/measure.ts";

export const JOBS = ["import", "backup", "export", "restore"] as const;

export interface Cost {
  readonly durationMs: number;
  readonly cpuMs: number;
}

export type Costs = Partial<Record<typeof JOBS[number], Cost>>;

/** Returns the CPU time of the child processes that have ended. */
function readChildrenCpuMs(): number {
  const fields = Deno.readTextFileSync("/proc/self/stat").split(") ").at(-1)!.split(" ");
  return 10 * (Number(fields[13]) + Number(fields[14]));
}

/** Measures `work`. Its CPU time is that of this process, the commands that it runs, and `servers`. */
export async function measureCost(
  servers: readonly number[],
  work: () => Promise<unknown>,
): Promise<Cost> {
  const read = () =>
    servers.reduce((sum, pid) => sum + cpuMs(pid), ownCpuMs() + readChildrenCpuMs());
  const beforeMs = read();
  const durationMs = await timeMs(work);
  return { durationMs, cpuMs: read() - beforeMs };
}
