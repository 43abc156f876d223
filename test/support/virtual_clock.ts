// The fake `Clock` of the unit tests. Its time passes only when a test advances it.

import { clearImmediate, setImmediate } from "node:timers";

/** Number of microtasks in which the longest promise chain under test comes to rest. */
const MICROTASKS = 300;

/** Runs the work that waits for neither a timer nor I/O. No real timer can fire during the call. */
export async function flush() {
  for (let i = 0; i < MICROTASKS; i++) await undefined;
}

/** Resolves after the pending promise reactions, and the callbacks that they defer, have run. */
export async function runTurns(count = 2) {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

export class VirtualClock {
  /** The current time. Changing it directly fires no timer, as in a blocked event loop. */
  nowMs = 0;
  /** Number of times that the code under test has yielded. */
  deferCount = 0;
  #timers = new Set();
  #options;

  /**
   * - `runsDeferred`: deferred callbacks run automatically, instead of in `advance`.
   * - `skipsUpToMs`: a timer of at most this delay moves the time to its deadline and fires.
   * - `stepMs`: time that passes at each reading, as under a busy CPU.
   */
  constructor(options: { runsDeferred?: boolean; skipsUpToMs?: number; stepMs?: number } = {}) {
    this.#options = options;
  }

  /** Remaining delays of the pending timers, shortest first. */
  get pendingMs() {
    return [...this.#timers].map(({ atMs }) => atMs - this.nowMs).sort((a, b) => a - b);
  }

  get timerCount() {
    return this.#timers.size;
  }

  monotonicMs() {
    return this.nowMs += this.#options.stepMs ?? 0;
  }

  wallMs() {
    return this.nowMs;
  }

  setTimer(delayMs, callback) {
    const timer = { atMs: this.nowMs + delayMs, callback };
    this.#timers.add(timer);
    if (delayMs <= this.#options.skipsUpToMs) {
      queueMicrotask(() => this.advanceSync(Math.max(0, timer.atMs - this.nowMs)));
    }
    return { cancel: () => void this.#timers.delete(timer) };
  }

  defer(callback) {
    this.deferCount++;
    if (!this.#options.runsDeferred) return this.setTimer(0, callback);
    const immediate = setImmediate(callback);
    return { cancel: () => clearImmediate(immediate) };
  }

  /** Fires the timers of the next `durationMs` in order, each with the work that it starts. */
  async advance(durationMs = 0) {
    const untilMs = this.nowMs + durationMs;
    await flush();
    while (await this.step(untilMs));
    this.nowMs = Math.max(this.nowMs, untilMs);
    if (this.#options.runsDeferred) await runTurns();
  }

  /** Fires the timers of the next `durationMs` in order, without running promise reactions. */
  advanceSync(durationMs = 0) {
    const untilMs = this.nowMs + durationMs;
    while (this.stepSync(untilMs));
    this.nowMs = Math.max(this.nowMs, untilMs);
  }

  /** Fires only the earliest timer, if it is due by `untilMs`. Returns whether it did. */
  async step(untilMs = Number.MAX_VALUE) {
    if (!this.stepSync(untilMs)) return false;
    await flush();
    return true;
  }

  /** Like `step`, but runs no promise reactions. */
  stepSync(untilMs = Number.MAX_VALUE) {
    let next;
    for (const timer of this.#timers) if (timer.atMs < (next?.atMs ?? Infinity)) next = timer;
    if (next === undefined || next.atMs > Math.max(untilMs, this.nowMs)) return false;
    this.#timers.delete(next);
    this.nowMs = Math.max(this.nowMs, next.atMs);
    next.callback();
    return true;
  }
}
