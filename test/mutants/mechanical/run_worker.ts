// Starts `worker.ts` and bounds it by CPU time, so that a verdict does not depend on the load of the
// machine. It reads the time from /proc, and therefore needs Linux.

import { TextLineStream } from "@std/streams";
import { simArguments } from "../../sim/cli/launch.ts";
import type { Order, Report } from "./worker.ts";

const POLL_MS = 250;
const TICK_MS = 10;
/** Number of polls that may find the worker asleep during one check. */
const SLEEPING_POLLS_MAX = 80;

export interface WorkerResult {
  readonly reports: readonly Report[];
  /** The reason why the worker did not finish the check after the last report. */
  readonly crash?: string;
  readonly cpuMs: number;
}

/** Returns the fields of a process or thread that follow its name. */
function readStat(folder: string): string[] {
  const stat = Deno.readTextFileSync(`${folder}/stat`);
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ");
}

/** Returns whether no thread of a process is running or waiting for a core. */
function isAsleep(pid: number): boolean {
  const threads = [...Deno.readDirSync(`/proc/${pid}/task`)];
  return threads.every(({ name }) => readStat(`/proc/${pid}/task/${name}`)[0] === "S");
}

/** Runs `order` in `folder`. A check hangs if it needs more than `cpuMsMax(its index)`. */
export async function runWorker(
  folder: string,
  order: Order,
  cpuMsMax: (index: number) => number,
): Promise<WorkerResult> {
  const child = new Deno.Command(Deno.execPath(), {
    args: [...simArguments(folder, "test/mutants/mechanical/worker.ts"), JSON.stringify(order)],
    cwd: folder,
    env: { NO_COLOR: "1", PONTOON_TEST_SEED: "1", PONTOON_MUTANT: `${order.mutant}` },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const stderr = new Response(child.stderr).text();
  const reports: Report[] = [];
  let [cpuMs, checkStartMs, sleepingPolls] = [0, 0, 0];
  let hang: string | undefined;
  const timer = setInterval(() => {
    try {
      const fields = readStat(`/proc/${child.pid}`);
      cpuMs = (Number(fields[11]) + Number(fields[12])) * TICK_MS;
      if (isAsleep(child.pid) && ++sleepingPolls > SLEEPING_POLLS_MAX) hang = "waits forever";
      if (cpuMs - checkStartMs > cpuMsMax(reports.length)) hang = "computes forever";
      if (hang !== undefined) child.kill("SIGKILL");
    } catch {
      // The process has exited.
    }
  }, POLL_MS);
  const text = child.stdout.pipeThrough(new TextDecoderStream());
  for await (const line of text.pipeThrough(new TextLineStream())) {
    if (!line.startsWith('{"check":')) continue;
    reports.push(JSON.parse(line));
    [checkStartMs, sleepingPolls] = [cpuMs, 0];
  }
  const { success } = await child.status;
  clearInterval(timer);
  return { reports, cpuMs, crash: success ? undefined : hang ?? (await stderr).slice(-300) };
}
