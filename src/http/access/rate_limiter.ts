// Limits requests by token: a rate, as a bucket per holder that fills with time, and a number at once.

import type { Clock } from "../../platform/ports.ts";
import type { Principal } from "../../auth/mod.ts";

/** After a pause a holder may use this many seconds of its rate at once. */
const BURST_SECONDS = 1;

interface Bucket {
  tokens: number;
  filledMs: number;
  inFlight: number;
}

export interface Refusal {
  readonly reason: string;
  readonly retryAfterSeconds: number;
}

/** Whether nothing limits the holder. */
export function isUncounted({ requestsPerSecond, concurrency }: Principal): boolean {
  return requestsPerSecond === undefined && concurrency === undefined;
}

export class RateLimiter {
  readonly #clock: Clock;
  /** By the holder's name, so that a new token does not reset it. */
  readonly #buckets = new Map<string, Bucket>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts a request, or says why it is refused. `end` must follow if concurrency is limited. */
  begin(principal: Principal): Refusal | undefined {
    const { name, requestsPerSecond, concurrency } = principal;
    if (isUncounted(principal)) return undefined;
    const nowMs = this.#clock.monotonicMs();
    let bucket = this.#buckets.get(name);
    if (bucket === undefined) {
      bucket = {
        tokens: Math.max(1, (requestsPerSecond ?? 0) * BURST_SECONDS),
        filledMs: nowMs,
        inFlight: 0,
      };
      this.#buckets.set(name, bucket);
    }
    if (concurrency !== undefined && bucket.inFlight >= concurrency) {
      return { reason: `${concurrency} requests at once are allowed`, retryAfterSeconds: 1 };
    }
    if (requestsPerSecond !== undefined) {
      const earned = (nowMs - bucket.filledMs) / 1000 * requestsPerSecond;
      bucket.tokens = Math.min(
        Math.max(1, requestsPerSecond * BURST_SECONDS),
        bucket.tokens + earned,
      );
      bucket.filledMs = nowMs;
      if (bucket.tokens < 1) {
        return {
          reason: `${requestsPerSecond} requests a second are allowed`,
          retryAfterSeconds: Math.max(1, Math.ceil((1 - bucket.tokens) / requestsPerSecond)),
        };
      }
      bucket.tokens--;
    }
    if (concurrency !== undefined) bucket.inFlight++;
    return undefined;
  }

  end({ name, concurrency }: Principal): void {
    if (concurrency === undefined) return;
    const bucket = this.#buckets.get(name);
    if (bucket !== undefined && bucket.inFlight > 0) bucket.inFlight--;
  }
}
