// Preloaded into every test process. It appends the process's CPU time to the file that the runner
// names: at the exit, and in a shared process also before the tests of each file.

import process from "node:process";
import { parseCpuMs } from "./cpu_time.ts";

const file = Deno.env.get("PONTOON_TEST_CPU_MARKS");

export function markCpuTime(): void {
  if (file === undefined) return;
  const { user, system } = process.cpuUsage();
  // Only Linux reports the time of child processes.
  const cpuMs = Deno.build.os === "linux"
    ? parseCpuMs(Deno.readTextFileSync("/proc/self/stat"))
    : (user + system) / 1000;
  Deno.writeTextFileSync(file, `${cpuMs}\n`, { append: true });
}

addEventListener("unload", markCpuTime);
