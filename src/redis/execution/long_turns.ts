// Admission and round-robin scheduling of a node's long requests (invariant: long-request-share).
// A few run at once, and one of them gets a time slice in each turn of the event loop.

import { REDIS_LONG_REQUESTS_MAX, REDIS_LONG_REQUESTS_PER_TOKEN_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";

interface Ticket {
  /** The request's token, or undefined if the node requires no authentication. */
  readonly owner: string | undefined;
  start(): void;
}

export class LongTurns {
  readonly #clock: Clock;
  readonly #running = new Set<Ticket>();
  /** Requests that have not been admitted, in the order of arrival. Each connection has one. */
  readonly #waiting = new Set<Ticket>();
  #lastTurn: Promise<void> = Promise.resolve();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Number of long requests that run or wait. */
  get size(): number {
    return this.#running.size + this.#waiting.size;
  }

  /** Waits for admission. Returns the function that ends it, or undefined after `timeoutMs`. */
  admit(owner: string | undefined, timeoutMs: number): Promise<(() => void) | undefined> {
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(timeoutMs, () => {
        this.#waiting.delete(ticket);
        resolve(undefined);
      });
      const leave = () => {
        this.#running.delete(ticket);
        this.#admitWaiting();
      };
      const start = () => {
        timer.cancel();
        resolve(leave);
      };
      const ticket = { owner, start };
      this.#waiting.add(ticket);
      this.#admitWaiting();
    });
  }

  #admitWaiting(): void {
    for (const ticket of this.#waiting) {
      if (this.#running.size >= REDIS_LONG_REQUESTS_MAX) return;
      const ownCount = [...this.#running].filter(({ owner }) => owner === ticket.owner).length;
      if (ticket.owner !== undefined && ownCount >= REDIS_LONG_REQUESTS_PER_TOKEN_MAX) continue;
      this.#waiting.delete(ticket);
      this.#running.add(ticket);
      ticket.start();
    }
  }

  /** Resolves in a later turn of the event loop, after the requests that have asked earlier. */
  awaitTurn(): Promise<void> {
    return this.#lastTurn = this.#lastTurn.then(() =>
      new Promise((resolve) => this.#clock.defer(resolve))
    );
  }
}
