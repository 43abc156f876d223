// Command line and default concurrency for simulator worker processes.

/** Memory used by one simulator process with the V8 flags of `deno task sim`. */
const PROCESS_BYTES = 1.2 * 1024 ** 3;

/** Returns the number of CPU cores, reduced to the number of processes that fit in memory. */
export function defaultJobs(): number {
  const fitting = Math.floor(Deno.systemMemoryInfo().available / PROCESS_BYTES);
  return Math.max(1, Math.min(navigator.hardwareConcurrency, fitting));
}

/** Returns the `deno` arguments that run `script` with the flags of the `sim` task in `folder`. */
export function simArguments(folder: string, script: string): string[] {
  const { tasks } = JSON.parse(Deno.readTextFileSync(`${folder}/deno.json`));
  const [, ...rest] = ((tasks.sim.command ?? tasks.sim) as string).split(" ");
  // For a script outside `folder`, Deno would find no configuration, and would empty the lock file.
  return [...rest.slice(0, -1), "--config=deno.json", script];
}
