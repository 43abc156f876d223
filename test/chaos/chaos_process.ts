// Test helper that runs `deno task chaos` as a child process and finds all processes of that run.

import { fileURLToPath } from "node:url";

export { type FoundProcess, processesWith } from "../scripts/cluster_tool.ts";
export { until } from "../../scripts/support/wait.ts";
import { processesWith } from "../scripts/cluster_tool.ts";
import { until } from "../../scripts/support/wait.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const PRINT_TIMEOUT_MS = 60_000;

/** One invocation of `deno task chaos`, with a temporary directory as `--out`. */
export class ChaosProcess {
  /** Temporary directory. Its name appears in the command line of every process of the run. */
  readonly dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  readonly child: Deno.ChildProcess;
  #output = "";
  readonly #collected: Promise<unknown>;

  constructor(args: readonly string[]) {
    this.child = new Deno.Command("env", {
      // Restore default handlers, because `nohup` and background jobs make children ignore these
      // signals.
      args: [
        "--default-signal=INT,HUP",
        Deno.execPath(),
        "task",
        "--quiet",
        "chaos",
        "--out",
        this.dir,
      ]
        .concat(args),
      cwd: ROOT,
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const collect = async (stream: ReadableStream<Uint8Array>) => {
      const decoder = new TextDecoder();
      for await (const bytes of stream) this.#output += decoder.decode(bytes, { stream: true });
    };
    this.#collected = Promise.all([collect(this.child.stdout), collect(this.child.stderr)]);
  }

  get output(): string {
    return this.#output;
  }

  /** Returns the PID of the process that runs `chaos/main.ts`. */
  runner(): number {
    const found = processesWith(this.dir).find(({ command }) => / chaos\/main\.ts /.test(command));
    if (found === undefined) throw new Error(`no runner: ${this.#output}`);
    return found.pid;
  }

  async prints(text: string): Promise<void> {
    await until(`it prints ${text}`, PRINT_TIMEOUT_MS, () => this.#output.includes(text));
  }

  /** Waits for the process to exit and returns its exit code and output. */
  async ended(): Promise<{ readonly code: number; readonly output: string }> {
    const { code } = await this.child.status;
    await this.#collected;
    return { code, output: this.#output };
  }

  /** Kills any remaining processes and removes the directory. */
  async dispose(): Promise<void> {
    for (const { pid } of processesWith(this.dir)) {
      try {
        Deno.kill(pid, "SIGKILL");
      } catch {
        // The process has already exited.
      }
    }
    await this.child.status;
    await this.#collected;
    await until("all processes are gone", 10_000, () => processesWith(this.dir).length === 0);
    Deno.removeSync(this.dir, { recursive: true });
  }
}
