// A clock whose timers and deferred callbacks run only when a test advances it.

import type { Clock, TimerHandle } from "../../src/platform/ports.ts";

export class SteppedClock implements Clock {
  nowMs = 0;
  readonly #timers = new Set<{ readonly atMs: number; callback(): void }>();

  get timerCount(): number {
    return this.#timers.size;
  }

  monotonicMs(): number {
    return this.nowMs;
  }

  wallMs(): number {
    return this.nowMs;
  }

  setTimer(delayMs: number, callback: () => void): TimerHandle {
    const timer = { atMs: this.nowMs + delayMs, callback };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer) };
  }

  defer(callback: () => void): TimerHandle {
    return this.setTimer(0, callback);
  }

  /** Runs the timers that are due, but not those that they set, and then all promise reactions. */
  async advance(ms = 0): Promise<void> {
    this.nowMs += ms;
    for (const timer of [...this.#timers]) {
      if (timer.atMs <= this.nowMs && this.#timers.delete(timer)) timer.callback();
    }
    await settle();
  }
}

/** Resolves after all pending promise reactions have run. */
export function settle(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}
