// Pauses between long scripts.
//
// The time limit bounds one run of a script. Several runs can still fall into one turn of the event
// loop: a pipeline, several clients, or the retries of one script. So the pacer adds up the time of
// the scripts in a turn, and once that is long, no further script starts until the node has had
// time to exchange heartbeats.

import { REDIS_SCRIPT_PAUSE_MS, REDIS_SCRIPTS_TURN_MS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";

export class Pacer {
  readonly #clock: Clock;
  /** The time that scripts have taken in this turn of the event loop; undefined if none has run. */
  #usedMs: number | undefined;
  #pause: Promise<void> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether scripts have to wait. */
  get isPaused(): boolean {
    return this.#pause !== undefined;
  }

  /** Calls `run`, which may run scripts, as soon as no pause is in force. */
  async whenReady<T>(run: () => T): Promise<T> {
    // An earlier waiter may start the next pause.
    while (this.#pause !== undefined) await this.#pause;
    return run();
  }

  /** Runs a script and counts its time. */
  measure<T>(run: () => T): T {
    const startMs = this.#clock.monotonicMs();
    try {
      return run();
    } finally {
      this.#count(this.#clock.monotonicMs() - startMs);
    }
  }

  #count(elapsedMs: number): void {
    if (this.#usedMs === undefined) this.#clock.defer(() => this.#usedMs = undefined);
    this.#usedMs = (this.#usedMs ?? 0) + elapsedMs;
    if (this.#usedMs < REDIS_SCRIPTS_TURN_MS_MAX) return;
    // The timer starts after this turn, because a transaction may go on with further scripts.
    this.#pause ??= new Promise((resolve) =>
      this.#clock.defer(() =>
        this.#clock.setTimer(REDIS_SCRIPT_PAUSE_MS, () => {
          this.#pause = undefined;
          resolve();
        })
      )
    );
  }
}
