// Replaces the runtime's clocks, timers and randomness for one test. Declare it with `using`, which
// restores them. The test must not wait for real I/O, so that no other code sees the replacements.

import { DeadlineTimer } from "../../src/client/calls/deadline_timer.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

/** Deadline timer that sets one timer per deadline, so that a test can list the deadlines. */
class DirectTimer extends DeadlineTimer {
  set(atMs, ring) {
    return setTimeout(ring, atMs - performance.now());
  }

  cancel(timer) {
    clearTimeout(timer);
  }
}

export class VirtualTime extends VirtualClock {
  nowMs = 1_000_000;
  /** The result of `Math.random()`. */
  random = 0.5;
  deadlines = new DirectTimer();
  #restores = [];

  /** With `isRequestScoped`, the runtime looks like workerd (see `request_scope.ts`). */
  constructor({ isRequestScoped = false } = {}) {
    super();
    this.#replace(performance, "now", () => this.nowMs);
    this.#replace(Date, "now", () => this.nowMs);
    this.#replace(Math, "random", () => this.random);
    this.#replace(globalThis, "setTimeout", (callback, ms = 0) => this.setTimer(ms, callback));
    this.#replace(globalThis, "clearTimeout", (timer) => timer?.cancel());
    this.#replace(AbortSignal, "timeout", (delayMs) => {
      const controller = new AbortController();
      this.setTimer(delayMs, () => controller.abort(new DOMException("", "TimeoutError")));
      return controller.signal;
    });
    if (isRequestScoped) this.#replace(globalThis, "WebSocketPair", {});
  }

  #replace(owner, name, value) {
    const before = Object.getOwnPropertyDescriptor(owner, name);
    Object.defineProperty(owner, name, { value, configurable: true, writable: true });
    this.#restores.push(() =>
      before === undefined ? delete owner[name] : Object.defineProperty(owner, name, before)
    );
  }

  [Symbol.dispose]() {
    for (const restore of this.#restores) restore();
  }
}
