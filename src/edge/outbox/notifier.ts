// A condition variable on the platform's clock.

import type { Clock } from "../../platform/ports.ts";

export class Notifier {
  readonly #clock: Clock;
  readonly #stopping: AbortSignal;
  readonly #waiters = new Set<() => void>();

  constructor(clock: Clock, stopping: AbortSignal) {
    this.#clock = clock;
    this.#stopping = stopping;
    stopping.addEventListener("abort", () => this.notify());
  }

  /** Resolves at the next `notify`, after `timeoutMs`, or when the proxy stops. */
  wait(timeoutMs: number): Promise<void> {
    if (this.#stopping.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const end = () => {
        timer.cancel();
        this.#waiters.delete(end);
        resolve();
      };
      const timer = this.#clock.setTimer(timeoutMs, end);
      this.#waiters.add(end);
    });
  }

  notify(): void {
    for (const end of this.#waiters) end();
  }
}
