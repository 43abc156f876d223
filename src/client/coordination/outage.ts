// Exponential backoff for workers, which wait through an outage of any length as watches do.

import { onAbort } from "../calls/on_abort.ts";
import { PontoonError } from "../error.ts";
import type { Hooks } from "../types.ts";

const BACKOFF_MS_MIN = 50;
const BACKOFF_MS_MAX = 1000;
/** Time between the first and a later failure after which the outage is logged, once. */
const WARN_AFTER_MS = 4000;

/** Resolves after `durationMs`, or as soon as `signal` aborts. */
export function pause(durationMs: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      forget?.();
      resolve();
    };
    const timer = setTimeout(end, durationMs);
    const forget = signal && onAbort(signal, end);
  });
}

/** The consecutive failures of one worker. */
export class Outage {
  readonly #what: string;
  readonly #hooks: Hooks;
  #failures = 0;
  #warnAtMs = Infinity;

  constructor(what: string, hooks: Hooks) {
    this.#what = what;
    this.#hooks = hooks;
  }

  /** Waits before the next try, or until `signal` aborts. Throws `error` if it is permanent. */
  async backOff(error: unknown, signal?: AbortSignal): Promise<void> {
    if (!(error instanceof PontoonError && error.retryable)) throw error;
    const nowMs = performance.now();
    if (this.#failures === 0) this.#warnAtMs = nowMs + WARN_AFTER_MS;
    if (nowMs >= this.#warnAtMs) this.#warn(error);
    const ceilingMs = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** this.#failures++);
    await pause(ceilingMs * (0.5 + Math.random() / 2), signal);
  }

  /** Records that the cluster has responded. */
  end(): void {
    this.#failures = 0;
  }

  /** Repeats `step`, which must fail once `signal` aborts, until it succeeds or fails for good. */
  async outlast<T>(step: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    for (;;) {
      try {
        const result = await step();
        this.end();
        return result;
      } catch (error) {
        if (signal?.aborted) throw error;
        await this.backOff(error, signal);
      }
    }
  }

  #warn(error: PontoonError): void {
    this.#warnAtMs = Infinity;
    const message = `${this.#what} is waiting for the cluster`;
    if (this.#hooks.log !== undefined) this.#hooks.log("warn", message, { error: String(error) });
    else console.warn(`Pontoon ${message}: ${error}`);
  }
}
