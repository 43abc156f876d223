// Throttles Lua scripts so that they cannot starve the event loop.
//
// A time slice bounds one run of a script, but several runs can fall into one event-loop turn: a
// pipeline, several clients, or the retries of one script. The pacer adds up the script time of a
// turn. Once it reaches `REDIS_SCRIPTS_TURN_MS_MAX`, no further script starts until the node has
// had time to exchange heartbeats.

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
    // Start the timer after this turn, because a transaction may still run further scripts in it.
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
