// Measures CPU time with Linux's /proc. A child process counts once it has been awaited.

const TICK_MS = 10;

/** Returns the user and system time in a `/proc/PID/stat`, including that of exited descendants. */
export function parseCpuMs(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) * TICK_MS;
}

/** Returns the CPU time of the runner and its descendants, or undefined if not on Linux. */
export async function measureRunnerCpuMs(): Promise<number | undefined> {
  if (Deno.build.os !== "linux") return undefined;
  // Deno requires all permissions to read /proc, so a shell reads the file instead.
  const { stdout } = await new Deno.Command("sh", { args: ["-c", "cat /proc/$PPID/stat"] })
    .output();
  return parseCpuMs(new TextDecoder().decode(stdout));
}
