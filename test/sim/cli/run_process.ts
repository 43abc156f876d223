// Runs schedules one at a time in a child process, so that a run that hangs or crashes V8 affects
// no other run. A web worker is not enough, because it cannot be terminated in an infinite loop.

import { fileURLToPath } from "node:url";
import { TextLineStream } from "@std/streams";
import { simArguments } from "./launch.ts";
import type { RunSummary } from "../run.ts";
import type { SimSchedule } from "../schedule.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const SCRIPT = fileURLToPath(new URL("run_process_main.ts", import.meta.url));
/** Real-time limit of a run, far above the longest run on a busy machine. */
const RUN_MS_MAX = 5 * 60_000;
/** Invariant name reported for a run that hangs or crashes before reaching a verdict. */
export const TERMINATION = "the run terminates";

interface Child {
  readonly process: Deno.ChildProcess;
  readonly requests: WritableStreamDefaultWriter<Uint8Array<ArrayBuffer>>;
  readonly responses: ReadableStreamDefaultReader<string>;
}

export class RunProcess {
  readonly #script: string;
  readonly #runMsMax: number;
  #child: Child | undefined;
  #isIdle = true;

  constructor({ script = SCRIPT, runMsMax = RUN_MS_MAX } = {}) {
    this.#script = script;
    this.#runMsMax = runMsMax;
  }

  /**
   * Runs `schedule` and never rejects. A crash or timeout is returned as a failure, and the next
   * run starts a new process.
   */
  async run(schedule: SimSchedule): Promise<RunSummary> {
    this.#child ??= this.#start();
    const { process, requests, responses } = this.#child;
    let hasTimedOut = false;
    this.#isIdle = false;
    const timer = setTimeout(() => {
      hasTimedOut = true;
      process.kill("SIGKILL");
    }, this.#runMsMax);
    try {
      await requests.write(new TextEncoder().encode(JSON.stringify(schedule) + "\n"));
      const { value } = await responses.read();
      this.#isIdle = value !== undefined;
      if (value !== undefined) return JSON.parse(value);
    } catch {
      // The exit status reported below is more informative than this error.
    } finally {
      clearTimeout(timer);
    }
    await this.end();
    const { code, signal } = await process.status;
    const reason = hasTimedOut
      ? `the worker process was killed after ${this.#runMsMax / 1000} s`
      : `the worker process exited unexpectedly: ${signal ?? `exit code ${code}`}`;
    return {
      seed: schedule.seed,
      traceHash: "",
      simulatedMs: 0,
      events: 0,
      operations: 0,
      unknown: 0,
      elections: 0,
      undecided: false,
      failure: { invariant: TERMINATION, message: reason },
    };
  }

  /** Stops the child process and waits for it to exit. */
  async end(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child === undefined) return;
    try {
      // A process writes its coverage only if it exits normally, which it does when stdin closes.
      if (!this.#isIdle || !Deno.env.has("DENO_COVERAGE_DIR")) child.process.kill("SIGKILL");
    } catch {
      // The process has already exited.
    }
    child.requests.close().catch(() => {});
    child.responses.cancel().catch(() => {});
    await child.process.status;
  }

  #start(): Child {
    const process = new Deno.Command(Deno.execPath(), {
      args: simArguments(ROOT, this.#script),
      cwd: ROOT,
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const lines = process.stdout.pipeThrough(new TextDecoderStream())
      .pipeThrough(new TextLineStream());
    return { process, requests: process.stdin.getWriter(), responses: lines.getReader() };
  }
}
