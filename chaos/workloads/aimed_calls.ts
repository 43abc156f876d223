// The calls that a nemesis sends to a node of its choice, at a moment of its choice. They are part
// of the history, and each runs as a new process.

import { sleep } from "../base/sleep.ts";
import { type Awaitable, mapAwaitable } from "../base/awaitable.ts";
import type { AimedWrite, SystemNode } from "../types.ts";
import type { Call, Outcome, WorkloadRun } from "./types.ts";

const READ_GAP_MS = 10;

export class AimedCalls {
  readonly #run: WorkloadRun;
  readonly #perform: (call: Call, node: SystemNode) => Promise<Outcome>;
  readonly #stopped: () => boolean;
  /** The calls in flight, and those that the runner failed to perform. */
  readonly #open = new Set<Promise<unknown>>();

  constructor(
    run: WorkloadRun,
    perform: (call: Call, node: SystemNode) => Promise<Outcome>,
    stopped: () => boolean,
  ) {
    this.#run = run;
    this.#perform = perform;
    this.#stopped = stopped;
  }

  /** Starts a read on `node` every few milliseconds, and waits for all. */
  async readFor(node: SystemNode, durationMs: number): Promise<void> {
    const endMs = performance.now() + durationMs;
    const reads: Promise<unknown>[] = [];
    for (; performance.now() < endMs && !this.#stopped(); await sleep(READ_GAP_MS)) {
      const call = this.#run.read?.();
      if (call === undefined) break;
      reads.push(this.#send(call, node));
    }
    await Promise.all(reads);
  }

  /** Starts a write of a new key on `node`. The workload must have `newKey`. */
  write(node: SystemNode, isLarge = false): AimedWrite {
    const { write, read } = this.#run.newKey!(isLarge);
    return {
      acknowledged: this.#send(write, node).then((outcome) => outcome?.type === "ok"),
      read: async (reader) => {
        const outcome = await this.#send(read(), reader);
        if (outcome?.type !== "ok") return undefined;
        return (outcome.output as { readonly status?: number } | null)?.status === 200;
      },
    };
  }

  /** Waits for the calls in flight. Rejects if the runner has failed to perform a call. */
  async settle(): Promise<void> {
    await Promise.all(this.#open);
  }

  /** Resolves to undefined in place of an error, which `settle` reports. */
  #send(call: Awaitable<Call>, node: SystemNode): Promise<Outcome | undefined> {
    const pending = Promise.resolve(mapAwaitable(call, (ready) => this.#perform(ready, node)));
    this.#open.add(pending);
    return pending.then((outcome) => {
      this.#open.delete(pending);
      return outcome;
    }, () => undefined);
  }
}
