// Keeps something that lives for a time: renews it until it is given up or lost. Owns the clock for that, which is this
// machine's: what was renewed counts from the sending of the first attempt.

import { TIMEOUT_MS_MAX } from "../calls/failures.ts";
import { refuseMisnamed } from "../arguments.ts";
import { PontoonError } from "../error.ts";
import { setLongTimer } from "../calls/long_timer.ts";
import type { CallOptions } from "../types.ts";

/** Renewals in a time to live: one may be lost, and the next still comes in time. */
const RENEWALS = 3;
export const TTL_MS_DEFAULT = 10_000;
const TTL_MS_MIN = 500;

/** The time to live that was asked for, or the default. Throws TypeError or RangeError. */
export function checkedTtlMs(options: { readonly ttlMs?: number }): number {
  refuseMisnamed(options);
  const { ttlMs = TTL_MS_DEFAULT } = options;
  if (ttlMs >= TTL_MS_MIN) return ttlMs;
  throw new RangeError(`ttlMs takes ${TTL_MS_MIN} or more: got ${ttlMs}`);
}

/** What is kept. */
export interface Kept {
  /** False if it has ended. */
  renew(options: CallOptions): Promise<boolean>;
  end(options: CallOptions): Promise<unknown>;
}

export class Heartbeat {
  readonly #kept: Kept;
  readonly #what: string;
  readonly #ttlMs: number;
  readonly #lost = new AbortController();
  /** Both take their timer back. */
  #stopRenewing = () => {};
  #stopExpiring = () => {};
  #left: Promise<void> | undefined;
  #hasEnded = false;

  /** `sentMs`: when the first attempt at `kept` was sent, on the clock of performance.now(). */
  constructor(what: string, kept: Kept, ttlMs: number, sentMs: number) {
    this.#what = what;
    this.#kept = kept;
    this.#ttlMs = ttlMs;
    this.#renewed(sentMs);
  }

  /**
   * Aborts when it is lost or may be: a time to live after the last renewal that was answered had been sent, by this
   * machine's clock.
   */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  #renewed(sentMs: number): void {
    const leftMs = sentMs + this.#ttlMs - performance.now();
    const late = () => this.lose("it could not be renewed in time");
    // A holder that comes too late must not take itself for one even for a moment.
    if (leftMs <= 0) return late();
    this.#stopExpiring();
    this.#stopExpiring = setLongTimer(late, leftMs);
    this.#renewAfter(this.#ttlMs / RENEWALS);
  }

  #renewAfter(delayMs: number): void {
    this.#stopRenewing = setLongTimer(() => this.#renew(), delayMs);
  }

  /** A call may take as long as it lives, or as long as calls may take. */
  get #timeoutMs(): number {
    return Math.min(this.#ttlMs, TIMEOUT_MS_MAX);
  }

  async #renew(): Promise<void> {
    const sentMs = performance.now();
    try {
      const isThere = await this.#kept.renew({
        timeoutMs: this.#timeoutMs,
        signal: this.signal,
      });
      if (this.signal.aborted || this.#left !== undefined) return;
      if (isThere) this.#renewed(sentMs);
      else this.lose("it had expired");
    } catch {
      // Whether it was renewed is not known; the clock for it goes on.
      if (!this.signal.aborted && this.#left === undefined) {
        this.#renewAfter(this.#ttlMs / RENEWALS / 4);
      }
    }
  }

  lose(why: string): void {
    this.#stop();
    this.#lost.abort(
      new PontoonError(`${this.#what} is lost: ${why}`, {
        code: "lease-lost",
        outcome: "none",
        retryable: true,
      }),
    );
  }

  #stop(): void {
    this.#stopRenewing();
    this.#stopExpiring();
  }

  /** Whether the cluster has confirmed the end that `leave` asked for. */
  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Gives it up. Never rejects: it expires by itself. */
  leave(): Promise<void> {
    return this.#left ??= this.#leave();
  }

  async #leave(): Promise<void> {
    this.#stop();
    try {
      await this.#kept.end({ timeoutMs: this.#timeoutMs });
      this.#hasEnded = true;
    } catch {
      // It expires.
    }
    this.#lost.abort(new DOMException(`${this.#what} was given up`, "AbortError"));
  }
}

/** What is renewed until it is released; `await using` releases it. */
export class Renewable implements AsyncDisposable {
  readonly #heartbeat: Heartbeat;

  constructor(heartbeat: Heartbeat) {
    this.#heartbeat = heartbeat;
  }

  /** Aborts when it is lost, or may be: as early as this machine's clock can tell. */
  get signal(): AbortSignal {
    return this.#heartbeat.signal;
  }

  /** Gives it up; what others wait for, the next one has at once. Never rejects: it ends by itself. */
  release(): Promise<void> {
    return this.#heartbeat.leave();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}
