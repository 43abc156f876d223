// Splits long work on one request into steps, with turns of the event loop in between: a node that does not answer its
// peers for an election timeout loses its leaderships.

import type { Clock } from "../platform/ports.ts";

/** Longest step. */
const STEP_MS = 4;

export class TimeSlices {
  readonly #clock: Clock;
  /** Undefined until it is first asked for: most work is short, and never looks. */
  #sinceMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the step has lasted long enough: then await `rest`. */
  get isOver(): boolean {
    const nowMs = this.#clock.monotonicMs();
    return nowMs - (this.#sinceMs ??= nowMs) >= STEP_MS;
  }

  /** Resolves after a turn of the event loop. */
  async rest(): Promise<void> {
    await new Promise<void>((resolve) => this.#clock.defer(resolve));
    this.#sinceMs = this.#clock.monotonicMs();
  }
}
