// Hybrid logical clock for the tickets that order prepares in lock queues (invariant:
// ticket-order). It runs at the rate of the monotonic clock, and jumps forward to any later reading
// that it observes. Tickets affect only who waits for whom, so they need not be accurate or
// durable.

import type { Clock } from "../platform/ports.ts";

export class TicketClock {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #offsetMs = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Returns the current ticket. Successive readings never decrease. */
  read(): number {
    return Math.max(0, Math.floor(this.#clock.monotonicMs())) + this.#offsetMs;
  }

  /** Advances the clock, if necessary, so that it reads at least `ticket`. */
  observe(ticket: number): void {
    this.#offsetMs += Math.max(0, ticket - this.read());
  }
}
