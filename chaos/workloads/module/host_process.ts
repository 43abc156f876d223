// Starts the host of a workload module and sends it requests. The first error, exit or timeout of
// the module ends the host, and fails every request from then on. The processes that the module
// has started end with the host, and whatever they print is escaped.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { hostCommand } from "../../base/host_command.ts";
import { prepareImports } from "../../base/import_map.ts";
import { printError } from "../../base/terminal.ts";
import { userFolder } from "../../systems/program/command.ts";
import { MARK } from "../../systems/program/process_tree.ts";
import { ReaperClient } from "../../systems/program/reaper_client.ts";
import { type HostApi, type HostResponse, RESPONSE_MARK } from "./protocol.ts";

/** A fault of a workload module. It says nothing about the system under test. */
export class WorkloadError extends Error {
  override name = "WorkloadError";
  /** True if only the module's checks failed, so that the history is sound. */
  isOfCheck = false;
}

/** Time after which a request hangs. A call to the system times out long before. */
export const HANG_TIMEOUT_MS = 30_000;
/** An import may download packages. */
const SLOW_METHODS: readonly string[] = ["import", "importChecks"];

const PIECE_CHARACTERS = 1 << 20;

interface Pending {
  /** The request, as an error names it. */
  readonly what: string;
  readonly resolve: (result: never) => void;
  readonly reject: (cause: Error) => void;
}

export class HostProcess {
  readonly #path: string;
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;
  readonly #reaper = new ReaperClient();
  readonly #pending = new Map<number, Pending>();
  #lastId = 0;
  #failure: WorkloadError | undefined;
  #isStopped = false;

  /** Starts a host that can also load the module's path aliases and JSON imports. */
  static async start(path: string, from: string = userFolder()): Promise<HostProcess> {
    await prepareImports(resolve(from, path));
    return new HostProcess(path, from);
  }

  /** @throws WorkloadError if the module does not exist */
  constructor(path: string, from: string = userFolder()) {
    this.#path = path;
    const file = resolve(from, path);
    if (!existsSync(file)) throw new WorkloadError(`Cannot find the workload ${file}`);
    const { program, args, folder } = hostCommand(new URL("./host.ts", import.meta.url), file);
    // Its own process group keeps Ctrl-C from it, so that the runner can still check the history.
    this.#child = spawn(program, [...args], {
      cwd: folder,
      detached: true,
      env: { ...process.env, NO_COLOR: "1", [MARK]: this.#reaper.createMark("workload") },
      stdio: ["pipe", "pipe", "pipe"],
    });
    if (this.#child.pid !== undefined) this.#reaper.watch(this.#child.pid);
    // The module's own processes would keep the pipes open.
    this.#child.on("exit", () => this.#reaper.close());
    this.#child.stdin!.on("error", () => {});
    this.#exited = new Promise((done) => this.#child.on("close", done).on("error", done))
      .then((code) => this.#fail(`its process exited with ${code ?? "a signal"}`));
    createInterface({ input: this.#child.stdout! }).on("line", (line) => this.#receive(line));
    createInterface({ input: this.#child.stderr! }).on("line", printError);
  }

  /** The module's first failure. */
  get failure(): WorkloadError | undefined {
    return this.#failure;
  }

  /** @throws WorkloadError */
  async ask<Method extends keyof HostApi>(
    method: Method,
    argument: Parameters<HostApi[Method]>[0],
    timeoutMs: number = HANG_TIMEOUT_MS * (SLOW_METHODS.includes(method) ? 2 : 1),
  ): Promise<Awaited<ReturnType<HostApi[Method]>>> {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#isStopped) throw new Error(`the workload ${this.#path} was stopped`);
    const id = ++this.#lastId;
    const { input } = Object(argument);
    const what = input === undefined ? method : `${method} of ${JSON.stringify(input)}`;
    const timer = setTimeout(
      () => this.#fail(`${what} did not finish within ${timeoutMs / 1000} s`),
      timeoutMs,
    );
    try {
      return await new Promise<never>((resolve, reject) => {
        this.#pending.set(id, { what, resolve, reject });
        // A host that has gone fails the request when its process closes.
        this.#send(id, method, argument).catch(() => {});
      });
    } finally {
      clearTimeout(timer);
      this.#pending.delete(id);
    }
  }

  /** Sends a request. Its history goes ahead, entry by entry, because it may exceed a string. */
  async #send(id: number, method: string, argument: unknown): Promise<void> {
    const stdin = this.#child.stdin!;
    const { history } = Object(argument);
    let text = "";
    for (const entry of history ?? []) {
      text += `${JSON.stringify({ id, entry })}\n`;
      if (text.length < PIECE_CHARACTERS) continue;
      if (!stdin.write(text)) await once(stdin, "drain");
      text = "";
    }
    const rest = history === undefined ? argument : { ...Object(argument), history: [] };
    stdin.write(`${text}${JSON.stringify({ id, method, argument: rest })}\n`);
  }

  async stop(): Promise<void> {
    this.#end(new Error(`the workload ${this.#path} was stopped`));
    await this.#reaper.close();
    this.#child.stderr!.destroy();
    await this.#exited;
  }

  #receive(line: string): void {
    if (!line.startsWith(RESPONSE_MARK)) return void (line !== "" && printError(line));
    const { id = 0, result, error }: HostResponse = JSON.parse(line.slice(RESPONSE_MARK.length));
    const pending = this.#pending.get(id);
    if (error === undefined) pending?.resolve(result as never);
    else this.#fail(`${pending?.what ?? "a task that nothing awaits"} failed: ${error}`);
  }

  #fail(reason: string): void {
    if (this.#isStopped) return;
    this.#failure = new WorkloadError(`Cannot use the workload ${this.#path}: ${reason}`);
    this.#failure.isOfCheck = [...this.#pending.values()].some(({ what }) => what === "check");
    this.#end(this.#failure);
  }

  #end(cause: Error): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#child.kill("SIGKILL");
    this.#child.stdin!.destroy();
    this.#child.stdout!.destroy();
    for (const { reject } of this.#pending.values()) reject(cause);
  }
}
