// Runs a command in a new process group, with a time limit, and kills the group afterwards. It
// returns even if a grandchild keeps the pipes open.

/** The result of a command. */
export interface ProcessResult {
  /** The exit code, or -1 after a timeout. */
  readonly code: number;
  readonly timedOut: boolean;
  /** Standard output and standard error, interleaved. The middle of a long output is dropped. */
  readonly output: string;
  readonly durationMs: number;
}

/** Number of bytes kept from the start of an output, and again from its end. */
const OUTPUT_SIZE_BYTES_MAX = 1 << 20;
/** Time allowed for the pipes to drain after the process group has been killed. */
const DRAIN_MS = 1_000;

const running = new Set<number>();

function killGroup(pid: number): void {
  try {
    // Windows has no process groups, so only the command itself is killed there.
    Deno.kill(Deno.build.os === "windows" ? pid : -pid, "SIGKILL");
  } catch {
    // Every process of the group has already exited.
  }
}

/** Kills every process group that {@link runBounded} started and that is still running. */
export function killAll(): void {
  for (const pid of running) killGroup(pid);
}

/** Collects the chunks of several streams in arrival order, keeping only the head and the tail. */
class Output {
  #head: Uint8Array[] = [];
  #headSizeBytes = 0;
  #tail: Uint8Array[] = [];
  #tailSizeBytes = 0;
  #dropped = false;

  push(chunk: Uint8Array): void {
    if (this.#headSizeBytes < OUTPUT_SIZE_BYTES_MAX) {
      this.#head.push(chunk);
      this.#headSizeBytes += chunk.length;
      return;
    }
    this.#tail.push(chunk);
    this.#tailSizeBytes += chunk.length;
    while (this.#tailSizeBytes - this.#tail[0].length > OUTPUT_SIZE_BYTES_MAX) {
      this.#tailSizeBytes -= this.#tail.shift()!.length;
      this.#dropped = true;
    }
  }

  text(): string {
    const decode = (chunks: Uint8Array[]) => {
      const decoder = new TextDecoder();
      return chunks.map((chunk) => decoder.decode(chunk, { stream: true })).join("");
    };
    const cut = this.#dropped ? "\n… cut …\n" : "";
    return decode(this.#head) + cut + decode(this.#tail);
  }
}

async function drain(
  reader: ReadableStreamDefaultReader<Uint8Array<ArrayBuffer>>,
  output: Output,
): Promise<void> {
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    output.push(value);
  }
}

/** Waits for `work` for at most `ms`, and returns whether it finished. */
async function within(work: Promise<unknown>, ms: number): Promise<boolean> {
  const late = Promise.withResolvers<boolean>();
  const timer = setTimeout(late.resolve, ms, false);
  try {
    return await Promise.race([work.then(() => true), late.promise]);
  } finally {
    clearTimeout(timer);
  }
}

/** Niceness of a low-priority process. Under contention it gets about a tenth of a core. */
const NICENESS = 10;
/**
 * Shell script that runs a command with its niceness raised by `$0`. With autogrouping, Linux
 * divides CPU time between sessions first and applies niceness only within a session. Each child
 * here is a session, so the script raises both values. The kernel accepts one change of an
 * autogroup's niceness per 0.1 s, hence the retries.
 */
const AT_PRIORITY = `exec 3>&2 2> /dev/null
read -r _ _ own < /proc/$PPID/autogroup && wanted=$((own + $0)) &&
  wanted=$((wanted > 19 ? 19 : wanted)) && [ $wanted != 0 ] &&
  for _ in 1 2 3 4 5 6 7 8 9; do echo $wanted > /proc/self/autogroup && break; sleep 0.1; done
exec 2>&3 3>&- nice -n "$0" "$@"`;

/**
 * Runs a command until it exits or times out, then kills its process group. With `yields`, the
 * command runs at a low priority.
 */
export async function runBounded(
  command: string,
  options: {
    args: string[];
    cwd: URL;
    env?: Record<string, string>;
    timeoutMs: number;
    yields?: boolean;
  },
): Promise<ProcessResult> {
  const started = performance.now();
  const niceness = options.yields ? NICENESS : 0;
  const shell = Deno.build.os !== "windows";
  const child = new Deno.Command(shell ? "sh" : command, {
    args: shell ? ["-c", AT_PRIORITY, `${niceness}`, command, ...options.args] : options.args,
    cwd: options.cwd,
    env: options.env,
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
    detached: true,
  }).spawn();
  running.add(child.pid);
  try {
    const output = new Output();
    const readers = [child.stdout.getReader(), child.stderr.getReader()];
    const drained = Promise.all(readers.map((reader) => drain(reader, output)));
    const ended = await within(child.status, options.timeoutMs);
    killGroup(child.pid);
    const { code } = await child.status;
    const durationMs = performance.now() - started;
    if (!await within(drained, DRAIN_MS)) {
      await Promise.all(readers.map((reader) => reader.cancel()));
    }
    await drained;
    return { code: ended ? code : -1, timedOut: !ended, output: output.text(), durationMs };
  } finally {
    running.delete(child.pid);
  }
}
