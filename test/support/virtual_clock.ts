// A `Clock` that advances only when a test says so, and never yields to the real event loop.

/** Number of microtasks in which the longest promise chain under test comes to rest. */
const MICROTASKS = 300;

/** Runs the work that waits for neither a timer nor I/O. No real timer can fire meanwhile. */
export async function flush() {
  for (let i = 0; i < MICROTASKS; i++) await undefined;
}

export class VirtualClock {
  /** The current time. Changing it directly fires no timer, as in a blocked event loop. */
  nowMs = 0;
  #timers = new Set();

  /** Remaining delays of the pending timers, shortest first. */
  get pendingMs() {
    return [...this.#timers].map(({ atMs }) => atMs - this.nowMs).sort((a, b) => a - b);
  }

  monotonicMs() {
    return this.nowMs;
  }

  setTimer(delayMs, callback) {
    const timer = { atMs: this.nowMs + delayMs, callback };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer) };
  }

  defer(callback) {
    return this.setTimer(0, callback);
  }

  /** Fires the timers of the next `durationMs` in order, each with the work that it starts. */
  async advance(durationMs = 0) {
    const untilMs = this.nowMs + durationMs;
    await flush();
    while (this.pendingMs[0] <= Math.max(0, untilMs - this.nowMs)) await this.step();
    this.nowMs = Math.max(this.nowMs, untilMs);
  }

  /** Fires only the earliest timer. */
  async step() {
    const [next] = [...this.#timers].sort((a, b) => a.atMs - b.atMs);
    this.#timers.delete(next);
    this.nowMs = Math.max(this.nowMs, next.atMs);
    next.callback();
    await flush();
  }
}
