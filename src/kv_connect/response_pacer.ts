// Paces responses by releasing a limited number per event loop turn.
//
// A partition completes a whole batch of requests in one turn, and a Deno KV client, which uses a
// single connection, would receive all the responses together. Client and node would then
// alternate, each idle while the other works. Pacing lets the client process the first responses
// while the node writes the rest.
//
// Measured gain with 64 calls in flight: 1.45 times the gets.

import { KV_CONNECT_RESPONSES_PER_TURN } from "../base/limits.ts";
import type { Clock } from "../platform/ports.ts";

export class ResponsePacer {
  readonly #clock: Pick<Clock, "defer">;
  /** Number of responses released in this turn. */
  #count = 0;
  #isCounting = false;
  /** FIFO queue of responses that wait for a later turn. */
  readonly #waiting: (() => void)[] = [];

  constructor(clock: Pick<Clock, "defer">) {
    this.#clock = clock;
  }

  /** Returns undefined if a response may be sent now, or else a promise for its turn. */
  turn(): Promise<void> | undefined {
    this.#scheduleNextTurn();
    if (this.#count < KV_CONNECT_RESPONSES_PER_TURN) {
      this.#count++;
      return undefined;
    }
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #scheduleNextTurn(): void {
    if (this.#isCounting) return;
    this.#isCounting = true;
    this.#clock.defer(() => {
      this.#isCounting = false;
      const next = this.#waiting.splice(0, KV_CONNECT_RESPONSES_PER_TURN);
      this.#count = next.length;
      if (next.length > 0) this.#scheduleNextTurn();
      for (const resolve of next) resolve();
    });
  }
}
