// Cooperative time slicing for long-running requests. Yielding to the event loop lets the node keep
// sending heartbeats; otherwise it would lose its leaderships after an election timeout.

import type { Clock } from "../../platform/ports.ts";

/** Maximum duration of a slice. */
const STEP_MS = 4;

export class TimeSlices {
  readonly #clock: Clock;
  /**
   * Start of the current slice. It is set on first use, because most work is too short to check.
   */
  #sinceMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the slice is used up, in which case the caller should await `rest`. */
  get isOver(): boolean {
    const nowMs = this.#clock.monotonicMs();
    return nowMs - (this.#sinceMs ??= nowMs) >= STEP_MS;
  }

  /** Yields for one turn of the event loop and starts a new slice. */
  async rest(): Promise<void> {
    await new Promise<void>((resolve) => this.#clock.defer(resolve));
    this.#sinceMs = this.#clock.monotonicMs();
  }
}
