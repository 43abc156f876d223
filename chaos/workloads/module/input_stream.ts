// Hands out the operations that a workload generates, and discards none. A generator may rely on
// each, as one that yields a release for every acquire does.

import type { Op, Workload } from "../../workload_module.ts";

/** Number of reads that a write may overtake. Beyond it, a request for a write gets a read. */
const DEFERRED_MAX = 100;

export class InputStream {
  readonly #reads: readonly string[];
  readonly #generate: () => Promise<Op>;
  /** The reads that were generated in search of a write. They are handed out next. */
  readonly #deferred: Op[] = [];
  #lastRead: Op | undefined;

  constructor({ reads = [] }: Pick<Workload, "reads">, generate: () => Promise<Op>) {
    this.#reads = reads;
    this.#generate = generate;
  }

  /** Returns the next operation. A request for a read repeats the last read, if there was one. */
  async take(isRead?: boolean): Promise<Op> {
    if (isRead && this.#lastRead !== undefined) return this.#lastRead;
    while (isRead === false && this.#deferred.length < DEFERRED_MAX) {
      const input = await this.#generate();
      if (!this.#reads.includes(input.f)) return input;
      this.#deferred.push(input);
    }
    const input = this.#deferred.shift() ?? await this.#generate();
    if (this.#reads.includes(input.f)) this.#lastRead = input;
    return input;
  }
}
