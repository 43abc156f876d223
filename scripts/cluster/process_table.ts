// Reads the process table. On Linux it reads `/proc` through `cat`, because Deno allows direct
// access only with all permissions and minimal images have no `ps`. On other systems it uses `ps`.

const READ_TIMEOUT_MS = 5000;

export interface ProcessInfo {
  readonly pid: number;
  readonly parentPid: number;
  /** False for a zombie process. */
  readonly alive: boolean;
  /** Whether the process is stopped by SIGSTOP, SIGTSTP or a debugger. */
  readonly paused: boolean;
  /** Number of voluntary context switches, or undefined if the system does not report it. */
  readonly sleeps: number | undefined;
}

const isLinux = Deno.build.os === "linux";

/**
 * Returns the command's output, or undefined if it cannot be run. The exit code is ignored, because
 * it is nonzero whenever a process does not exist.
 */
async function readOutput(command: string, args: string[]): Promise<string | undefined> {
  try {
    const { stdout } = await new Deno.Command(command, {
      args,
      stdin: "null",
      stdout: "piped",
      stderr: "null",
      signal: AbortSignal.timeout(READ_TIMEOUT_MS),
    }).output();
    return new TextDecoder().decode(stdout);
  } catch {
    return undefined;
  }
}

/** Parses concatenated `/proc/PID/status` files. */
export function parseStatusFiles(text: string): ProcessInfo[] {
  return text.split(/^(?=Name:)/m).filter((record) => record !== "").map((record) => {
    const field = (name: string) => new RegExp(`^${name}:\\s*(\\S+)`, "m").exec(record)?.[1];
    const state = field("State") ?? "";
    const sleeps = field("voluntary_ctxt_switches");
    return {
      pid: Number(field("Pid")),
      parentPid: Number(field("PPid")),
      alive: !/^[ZX]/.test(state),
      paused: /^[Tt]/.test(state),
      sleeps: sleeps === undefined ? undefined : Number(sleeps),
    };
  });
}

/** Parses the output of `ps -o pid=,ppid=,stat=`. */
export function parsePs(text: string): ProcessInfo[] {
  return text.split("\n").filter((line) => line.trim() !== "").map((line) => {
    const [pid, parentPid, state] = line.trim().split(/\s+/);
    return {
      pid: Number(pid),
      parentPid: Number(parentPid),
      alive: !state.startsWith("Z"),
      paused: state.startsWith("T"),
      sleeps: undefined,
    };
  });
}

/**
 * Looks up the given processes. It also looks up this process, whose presence shows that the read
 * worked.
 *
 * @returns The existing processes by ID, or undefined if the read failed.
 */
export async function readProcesses(
  pids: readonly number[],
): Promise<Map<number, ProcessInfo> | undefined> {
  const wanted = [Deno.pid, ...pids];
  const text = isLinux
    ? await readOutput("cat", wanted.map((pid) => `/proc/${pid}/status`))
    : await readOutput("ps", ["-o", "pid=,ppid=,stat=", "-p", wanted.join(",")]);
  if (text === undefined) return undefined;
  const found = isLinux ? parseStatusFiles(text) : parsePs(text);
  const table = new Map(found.map((info) => [info.pid, info]));
  return table.has(Deno.pid) ? table : undefined;
}

/**
 * Returns a process's command line, starting with the program, or an empty array if it cannot be
 * read.
 */
export async function readArguments(pid: number): Promise<string[]> {
  if (isLinux) {
    const text = await readOutput("cat", [`/proc/${pid}/cmdline`]);
    return text?.split("\0").filter((part) => part !== "") ?? [];
  }
  const text = await readOutput("ps", ["-o", "command=", "-p", String(pid)]);
  return text?.trim().split(/\s+/) ?? [];
}
