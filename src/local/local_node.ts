// Runs the child process of `openLocal()`, using only APIs that both Deno and Node provide.
//
// The child's standard input is a lifeline: the node stops when this process closes it or ends for
// any reason. The child prints its URL once it is ready, and logs to `node.log` in its directory.

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, fstatSync, openSync, readFileSync, readSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { checkDenoVersion } from "../base/deno_version.ts";
import { choosePrivateMode } from "../platform/private_files.ts";
import { denoEnvironment, findDeno } from "./find_deno.mjs";
import { keepKnownV8Flags } from "./v8_flags.ts";

/** Time allowed for a graceful stop, after which the node is killed. */
const STOP_TIMEOUT_MS = 15_000;
/** Size of the end of the log that is quoted when the node fails to start. */
const LOG_TAIL_BYTES = 2048;
const EXIT_ADDRESS_IN_USE = 69;

export interface LocalNodeOptions {
  readonly dir: string;
  /** Whether the node deletes `dir` when it exits, which covers a parent that never closes it. */
  readonly isTemporary: boolean;
  readonly partitions: number;
}

function isOnUsableDeno(): boolean {
  return "Deno" in globalThis && !Deno.build.standalone &&
    checkDenoVersion(Deno.version.deno) === undefined;
}

/** Returns the command that runs Deno. A program on a supported Deno uses its own executable. */
function denoCommand(): string[] {
  return isOnUsableDeno() ? [Deno.execPath()] : findDeno();
}

/**
 * Returns the arguments of `deno`. The node may access only its directory and the loopback host.
 */
function denoArguments({ dir, isTemporary, partitions }: LocalNodeOptions): string[] {
  const resolve = (path: string) => fileURLToPath(new URL(path, import.meta.url));
  const config = resolve("../../deno.json");
  const task: string = JSON.parse(readFileSync(config, "utf8")).tasks.node;
  const findFlag = (name: string) => task.split(" ").find((word) => word.startsWith(`--${name}=`))!;
  // The package contains the node as a bundle, which needs no configuration and no downloads.
  const program = import.meta.url.endsWith(".ts")
    ? [`--config=${config}`, `--lock=${resolve("../../deno.lock")}`, resolve("./main.ts")]
    : ["--no-config", "--unstable-no-legacy-abort", resolve("./main.js")];
  // Deno cannot escape a comma in a permission list, so such a directory becomes the cwd.
  const allowed = dir.includes(",") ? "." : dir;
  return [
    "run",
    "--quiet",
    "--no-prompt",
    // Any other Deno has the version that the flags were chosen for.
    isOnUsableDeno() ? keepKnownV8Flags(findFlag("v8-flags")) : findFlag("v8-flags"),
    findFlag("allow-sys"),
    `--allow-read=${allowed}`,
    `--allow-write=${allowed}`,
    "--allow-net=127.0.0.1",
    ...program,
    dir,
    isTemporary ? "temporary" : "persistent",
    String(partitions),
  ];
}

export class LocalNode {
  readonly #child: ChildProcess;
  /** Promise for a description of how the process ended. */
  readonly #ended: Promise<string>;
  /** Descriptor of the log, which stays readable even if the node deletes its directory. */
  readonly #log: number;
  readonly #logStartBytes: number;
  #isReady = false;

  /** Starts the process. {@linkcode stop} must be called even if the node never becomes ready. */
  constructor(options: LocalNodeOptions) {
    const [deno, ...first] = denoCommand();
    const args = [...first, ...denoArguments(options)];
    const logFile = join(options.dir, "node.log");
    this.#log = openSync(logFile, "a+", choosePrivateMode(logFile));
    try {
      this.#logStartBytes = fstatSync(this.#log).size;
      this.#child = spawn(deno, args, {
        cwd: options.dir.includes(",") ? options.dir : undefined,
        // In its own session, the node survives Ctrl-C until the program has finished with it.
        detached: true,
        windowsHide: true,
        env: { ...denoEnvironment(), NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1" },
        stdio: ["pipe", "pipe", this.#log],
      });
    } catch (cause) {
      closeSync(this.#log);
      throw cause;
    }
    // Closing the lifeline of an exited process may raise a broken-pipe error.
    this.#child.stdin?.on("error", () => {});
    this.#ended = new Promise((resolve) => {
      this.#child.on("exit", (code, signal) => resolve(`it exited with ${signal ?? code}`));
      this.#child.on("error", ({ message }) => resolve(`Deno did not start: ${message}`));
    });
  }

  /** Whether the node exited because another process took a port that had just been free. */
  get lostPort(): boolean {
    return this.#child.exitCode === EXIT_ADDRESS_IN_USE;
  }

  /** Returns the node's URL once it is ready. From then on, it does not keep this process alive. */
  async waitUntilReady(timeoutMs: number): Promise<string> {
    let timer: ReturnType<typeof setTimeout> | undefined;
    try {
      const url = await new Promise<string>((resolve, reject) => {
        const fail = (reason: string) => {
          if (this.#isReady) return;
          reject(new Error(`Cannot start the local node: ${reason}\n${this.#readLog()}`.trim()));
        };
        timer = setTimeout(fail, timeoutMs, `it was not ready within ${timeoutMs} ms`);
        this.#ended.then(fail);
        let output = "";
        this.#child.stdout?.setEncoding("utf8").on("data", (text: string) => {
          output += text;
          const line = /^(http:\S+)\n/m.exec(output);
          if (line !== null) resolve(line[1]);
        });
      });
      this.#isReady = true;
      this.#child.unref();
      return url;
    } finally {
      clearTimeout(timer);
      this.#child.stdout?.destroy();
    }
  }

  /** Stops the node and waits for it to exit. A node that never became ready is killed. */
  async stop(): Promise<void> {
    this.#child.ref();
    this.#child.stdin?.destroy();
    const kill = () => this.#child.kill("SIGKILL");
    const timer = setTimeout(kill, this.#isReady ? STOP_TIMEOUT_MS : 0);
    await this.#ended;
    clearTimeout(timer);
    closeSync(this.#log);
  }

  /** Returns the end of this run's log. */
  #readLog(): string {
    const from = Math.max(this.#logStartBytes, fstatSync(this.#log).size - LOG_TAIL_BYTES);
    const bytes = new Uint8Array(LOG_TAIL_BYTES);
    const length = readSync(this.#log, bytes, 0, bytes.length, from);
    return new TextDecoder().decode(bytes.subarray(0, length));
  }
}
