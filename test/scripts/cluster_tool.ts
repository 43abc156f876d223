// Test harness that runs `deno task cluster` as a user would and tracks all processes of the run.

import { fileURLToPath } from "node:url";
import { until } from "../../scripts/support/wait.ts";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** The npx package specifier that the README uses. */
export const NPX_DENO = "deno@2.9.11";
const START_TIMEOUT_MS = 60_000;
const END_TIMEOUT_MS = 20_000;
const PEER_PORT_DISTANCE = 1000;

function isFree(port: number): boolean {
  try {
    Deno.listen({ hostname: "127.0.0.1", port }).close();
    return true;
  } catch {
    return false;
  }
}

/** Returns the first of `count` consecutive free ports whose peer ports are free too. */
export function freePortRange(count: number): number {
  for (let attempt = 0; attempt < 100; attempt++) {
    // Stay below the ephemeral port range, and below the ports of the chaos runner.
    const first = 10_100 + Math.floor(Math.random() * 8_500);
    const ports = Array.from({ length: count }, (_, index) => first + index);
    if (ports.every((port) => isFree(port) && isFree(port + PEER_PORT_DISTANCE))) return first;
  }
  throw new Error("no free ports");
}

export interface FoundProcess {
  readonly pid: number;
  readonly parentPid: number;
  readonly command: string;
}

/** Lists the non-zombie processes on a system without `/proc`. */
function listWithPs(): FoundProcess[] {
  const args = ["-A", "-ww", "-o", "pid=,ppid=,stat=,args="];
  const table = new TextDecoder().decode(new Deno.Command("ps", { args }).outputSync().stdout);
  return [...table.matchAll(/^ *(\d+) +(\d+) +[^Z ]\S* +(.*)$/gm)]
    .map(([, pid, parent, command]) => ({ pid: Number(pid), parentPid: Number(parent), command }));
}

/** Returns the non-zombie processes whose command line or working directory contains `marker`. */
export function processesWith(marker: string): FoundProcess[] {
  if (Deno.build.os !== "linux") {
    return listWithPs().filter(({ command }) => command.includes(marker));
  }
  const found: FoundProcess[] = [];
  for (const { name } of Deno.readDirSync("/proc")) {
    if (!/^\d+$/.test(name)) continue;
    try {
      const command = Deno.readTextFileSync(`/proc/${name}/cmdline`).replaceAll("\0", " ");
      // Check the working directory too, because a server may overwrite its command line with a
      // title.
      const isOwn = command.includes(marker) ||
        Deno.readLinkSync(`/proc/${name}/cwd`).includes(marker);
      if (!isOwn) continue;
      const stat = Deno.readTextFileSync(`/proc/${name}/stat`);
      const [state, parentPid] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
      if (state === "Z" || state === "X") continue;
      found.push({ pid: Number(name), parentPid: Number(parentPid), command });
    } catch {
      // The process exited after it was listed.
    }
  }
  return found;
}

function killNow(pid: number): void {
  try {
    Deno.kill(pid, "SIGKILL");
  } catch {
    // The process has already exited.
  }
}

/**
 * Command prefix that resets SIGINT and SIGHUP, which are inherited as ignored under `nohup` or in
 * a background job.
 */
const DEFAULT_SIGNALS = ["env", "--default-signal=INT,HUP"];

/** One run of `deno task cluster`, including its nodes. */
export class ClusterTool {
  /** Temporary directory. Its path appears in the command line of every process of the run. */
  readonly dir: string;
  readonly dataDir: string;
  readonly child: Deno.ChildProcess;
  #output = "";
  #exited = false;
  readonly #collected: Promise<unknown>;

  constructor(launcher: "npx" | "task", args: string[], dir = ClusterTool.tempDir(), env = {}) {
    this.dir = dir;
    this.dataDir = `${dir}/data`;
    const command = launcher === "npx" ? ["npx", "-y", NPX_DENO] : [Deno.execPath()];
    const [program, ...rest] = [...DEFAULT_SIGNALS, ...command, "task", "cluster"];
    this.child = new Deno.Command(program, {
      args: [...rest, "--data", this.dataDir, ...args],
      cwd: ROOT,
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
      detached: true,
      env: { NO_COLOR: "1", ...env },
    }).spawn();
    this.child.status.then(() => this.#exited = true);
    this.#collected = Promise.all([
      this.#collect(this.child.stdout),
      this.#collect(this.child.stderr),
    ]);
  }

  static tempDir(): string {
    return Deno.makeTempDirSync({ prefix: "pontoon-cluster-" });
  }

  /** Combined output so far. */
  get output(): string {
    return this.#output;
  }

  /** Waits until the output contains `text`. */
  async prints(text: string): Promise<void> {
    await until(`"${text}" in ${this.dir}`, START_TIMEOUT_MS, () => {
      if (this.#output.includes(text)) return true;
      if (this.#exited) throw new Error(`exited without printing "${text}":\n${this.#output}`);
      return false;
    });
  }

  /** Returns the process that runs `scripts/cluster.ts`. */
  runner(): FoundProcess {
    const runner = processesWith(this.dir).find(({ command }) =>
      / run .*scripts\/cluster\.ts /.test(command)
    );
    if (runner === undefined) throw new Error(`no runner:\n${this.#output}`);
    return runner;
  }

  /** Waits for the command to exit, and returns its exit code and output. */
  async ended(): Promise<{ code: number; output: string }> {
    const { code } = await this.child.status;
    await this.#collected;
    return { code, output: this.#output };
  }

  /** Kills any remaining processes and deletes the directory. */
  async dispose(): Promise<void> {
    // Keep polling, because a process that is starting or changing its title may appear late.
    await until("all processes have exited", END_TIMEOUT_MS, () => {
      const left = processesWith(this.dir).map(({ pid }) => pid);
      if (!this.#exited) left.push(this.child.pid);
      for (const pid of left) killNow(pid);
      return left.length === 0;
    });
    await this.ended();
    Deno.removeSync(this.dir, { recursive: true });
  }

  async #collect(stream: ReadableStream<Uint8Array>): Promise<void> {
    const decoder = new TextDecoder();
    for await (const bytes of stream) this.#output += decoder.decode(bytes, { stream: true });
  }
}
