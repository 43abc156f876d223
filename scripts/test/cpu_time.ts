// Measures the CPU time of this process's children. Only children that were awaited are counted.

const TICK_MS = 10;

/** Returns the user and system time of all exited descendants, or undefined if not on Linux. */
export async function childrenMs(): Promise<number | undefined> {
  if (Deno.build.os !== "linux") return undefined;
  // Deno requires all permissions to read /proc, so a shell reads the file instead.
  const { stdout } = await new Deno.Command("sh", { args: ["-c", "cat /proc/$PPID/stat"] })
    .output();
  const stat = new TextDecoder().decode(stdout);
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[13]) + Number(fields[14])) * TICK_MS;
}
