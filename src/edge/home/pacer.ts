// Times the polls of one prefix. A token bucket bounds the cluster's load from a busy prefix,
// without delaying a single change. A read that needs a fresher copy interrupts a sleep or a long
// poll.

import type { Clock } from "../../platform/ports.ts";
import type { PollRequest } from "./prefix_reader.ts";

/** Average interval between polls, and the size of a burst. */
const INTERVAL_MS = 1000;
const BURST = 5;
/** Minimum interval between the polls that readers request. */
const HURRIED_INTERVAL_MS = 100;

export class Pacer {
  readonly #clock: Clock;
  readonly #stopping: AbortSignal;
  /** Time at which the bucket has its next token. */
  #turnMs = -Infinity;
  #hurriedMs = -Infinity;
  #isHurried = false;
  /** Function that interrupts the current sleep or request. */
  #interrupt: (() => void) | undefined;
  /** Whether readers may call `#interrupt`. */
  #isInterruptible = false;

  constructor(clock: Clock, stopping: AbortSignal) {
    this.#clock = clock;
    this.#stopping = stopping;
    stopping.addEventListener("abort", () => this.#interrupt?.());
  }

  /** Makes a poll that does not wait start soon. */
  hurry(): void {
    if (this.#isHurried) return;
    this.#isHurried = true;
    if (this.#isInterruptible) this.#interrupt?.();
  }

  /** Resolves when the next poll may start. */
  async awaitTurn(): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    this.#turnMs = Math.max(this.#turnMs + INTERVAL_MS, nowMs - (BURST - 1) * INTERVAL_MS);
    if (!this.#isHurried) await this.sleep(this.#turnMs - nowMs, true);
    this.#turnMs = Math.min(this.#turnMs, this.#clock.monotonicMs());
  }

  /** Sleeps for `durationMs`, or until the proxy stops. */
  async sleep(durationMs: number, isInterruptible = false): Promise<void> {
    if (durationMs <= 0 || this.#stopping.aborted) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#clock.setTimer(durationMs, resolve);
    [this.#interrupt, this.#isInterruptible] = [resolve, isInterruptible];
    await promise;
    timer.cancel();
    this.#isInterruptible = false;
  }

  /** Sends a poll that waits up to `waitMs`. Returns undefined if a reader interrupts it. */
  async poll<T>(
    waitMs: number,
    send: (request: Pick<PollRequest, "waitMs" | "onHead" | "signal">) => Promise<T>,
  ): Promise<T | undefined> {
    if (this.#isHurried) {
      await this.sleep(this.#hurriedMs + HURRIED_INTERVAL_MS - this.#clock.monotonicMs());
      [waitMs, this.#hurriedMs, this.#isHurried] = [0, this.#clock.monotonicMs(), false];
    }
    if (this.#stopping.aborted) return undefined;
    const request = new AbortController();
    [this.#interrupt, this.#isInterruptible] = [() => request.abort(), waitMs > 0];
    // A response that is already arriving is more useful than a new request.
    const onHead = () => this.#isInterruptible = false;
    try {
      return await send({ waitMs, onHead, signal: request.signal });
    } catch (error) {
      if (request.signal.aborted) return undefined;
      throw error;
    } finally {
      this.#isInterruptible = false;
    }
  }
}
