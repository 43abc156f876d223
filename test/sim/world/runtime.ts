// Simulates what the SDK takes from its JavaScript runtime: time, timers, randomness and `fetch`.

import type { TimerHandle } from "../../../src/platform/ports.ts";
import { type Scheduler, SIMULATION_EPOCH_MS } from "./clock.ts";
import type { SeededRandom } from "./random.ts";

export { simulatedFetch } from "./fetch.ts";

/** Function that runs a callback in the clients' process, later if that process is paused. */
export type Schedule = (delayMs: number, callback: () => void) => TimerHandle;

/** Wraps `schedule` to keep each timer in `pending` until it fires or is cancelled. */
export function trackTimers(schedule: Schedule, pending: Set<object>): Schedule {
  return (delayMs, callback) => {
    const timer = schedule(delayMs, () => {
      pending.delete(timer);
      callback();
    });
    pending.add(timer);
    return {
      cancel() {
        pending.delete(timer);
        timer.cancel();
      },
    };
  };
}

/** Returns the replacements for `banAmbient`. */
export function simulatedGlobals(scheduler: Scheduler, schedule: Schedule, random: SeededRandom) {
  return {
    "performance.now": () => scheduler.nowMs,
    "Date.now": () => Math.floor(SIMULATION_EPOCH_MS + scheduler.nowMs),
    "Math.random": () => random.float(),
    "crypto.getRandomValues": (bytes: Uint8Array) => (bytes.set(random.bytes(bytes.length)), bytes),
    "AbortSignal.timeout": (delayMs: number) => {
      const controller = new AbortController();
      schedule(delayMs, () => controller.abort(new DOMException("Timed out", "TimeoutError")));
      return controller.signal;
    },
    // As in real runtimes, a timer takes at least a millisecond.
    setTimeout: (callback: () => void, delayMs = 0) => schedule(Math.max(1, delayMs), callback),
    clearTimeout: (timer: TimerHandle | undefined) => timer?.cancel?.(),
  };
}

/** Wraps `send` to silently repeat a request whose connection was reset, as browsers do. */
export function withSilentResend(send: typeof fetch): typeof fetch {
  return (input, init) =>
    send(input, init).catch((error) => {
      if (error?.message !== "connection reset") throw error;
      return send(input, init);
    });
}
