// Hands out the operations of a workload with `perClient`. Each client has a separate generator,
// whose `yield` evaluates to the completion of the operation that it has yielded.

import type { Completion, Op } from "../../workload_module.ts";
import type { Outcome } from "../types.ts";

type Generate = (previous: Completion | undefined) => Promise<Op>;

export class ClientStreams {
  readonly #start: (client: number) => Generate;
  readonly #streams = new Map<number, Generate>();
  readonly #completions = new Map<number, Completion>();

  constructor(start: (client: number) => Generate) {
    this.#start = start;
  }

  /** Returns the next operation of `client`, whose previous operation must have completed. */
  take(client: number): Promise<Op> {
    return this.#streams.getOrInsertComputed(client, this.#start)(this.#completions.get(client));
  }

  complete(client: number, outcome: Outcome): void {
    const { type } = outcome;
    this.#completions.set(client, type === "ok" ? { type, output: outcome.output } : { type });
  }
}
