// An idle timer that aborts a stalled request.

import { setLongTimer } from "../client/calls/long_timer.ts";

export class IdleTimer implements Disposable {
  readonly #controller = new AbortController();
  #limitMs: number;
  readonly #others = new Set<AbortSignal>();
  readonly #forward = ({ target }: Event) => this.#controller.abort((target as AbortSignal).reason);
  #stopTimer: () => void;

  constructor(limitMs: number) {
    this.#limitMs = limitMs;
    this.#stopTimer = this.#start();
  }

  /**
   * Returns a signal that is aborted by the timer or by `other`. Unlike `AbortSignal.any`, it
   * leaves nothing behind in `other`, which can live for millions of requests.
   */
  or(other: AbortSignal): AbortSignal {
    if (other.aborted) this.#controller.abort(other.reason);
    other.addEventListener("abort", this.#forward);
    this.#others.add(other);
    return this.#controller.signal;
  }

  #start(): () => void {
    return setLongTimer(
      () =>
        this.#controller.abort(
          new DOMException(`No response within ${this.#limitMs} ms`, "TimeoutError"),
        ),
      this.#limitMs,
    );
  }

  /** Restarts the timer, optionally with another limit. */
  reset(limitMs: number = this.#limitMs): void {
    this.#limitMs = limitMs;
    this.#stopTimer();
    this.#stopTimer = this.#start();
  }

  [Symbol.dispose](): void {
    this.#stopTimer();
    for (const other of this.#others) other.removeEventListener("abort", this.#forward);
  }
}
