// Runs an edge proxy as a real process, with the flags of `deno task edge`.

import config from "../../deno.json" with { type: "json" };
import { ROOT } from "./bundle.ts";
import { checkoutFlags } from "./lock_file.ts";
import { LoggedProcess } from "./logged_process.ts";

const DENO_FLAGS = config.tasks.edge.command.split(" ").filter((word) => /^--(?!lock=)/.test(word));

export class EdgeProcess implements AsyncDisposable {
  readonly logFile: string;
  process: LoggedProcess | undefined;
  readonly #args: readonly string[];

  /** Starts a proxy of the checkout `root`. Its copy is in the folder `dataDir`. */
  constructor(
    dataDir: string,
    flags: readonly string[],
    { root = ROOT, logFile = `${dataDir}.log` } = {},
  ) {
    this.logFile = logFile;
    this.#args = [
      "run",
      ...checkoutFlags(root),
      ...DENO_FLAGS,
      `${root}src/edge_main.ts`,
      "--data",
      dataDir,
      "--lifeline",
      "stdin",
      ...flags,
    ];
    this.start();
  }

  start(): void {
    this.process ??= new LoggedProcess(
      { program: Deno.execPath(), args: this.#args },
      this.logFile,
    );
  }

  /** Sends a signal, and resolves with the exit code once the process has ended. */
  async stop(signal: Deno.Signal): Promise<number | null | undefined> {
    const { process } = this;
    this.process = undefined;
    process?.kill(signal);
    return (await process?.status)?.code;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop("SIGKILL");
  }
}
