// Per-principal request limits: a token bucket for the rate, and a counter for concurrency.

import { registerGauges, sumGauges } from "../../base/gauges.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Principal } from "../../auth/mod.ts";

/** Bucket capacity, in seconds of the principal's rate. */
const BURST_SECONDS = 1;

interface Bucket {
  tokens: number;
  filledMs: number;
  inFlight: number;
}

export interface RateLimitRejection {
  readonly reason: string;
  readonly retryAfterSeconds: number;
}

/** Reports whether the principal has neither a rate limit nor a concurrency limit. */
export function isUnlimited({ requestsPerSecond, concurrency }: Principal): boolean {
  return requestsPerSecond === undefined && concurrency === undefined;
}

export class RateLimiter {
  readonly #clock: Clock;
  /** Buckets by principal name, so that rotating a bearer token does not reset its limits. */
  readonly #buckets = new Map<string, Bucket>();

  constructor(clock: Clock) {
    this.#clock = clock;
    registerGauges(clock, {
      "requests of limited tokens": () =>
        sumGauges(this.#buckets.values(), ({ inFlight }) => inFlight),
    });
  }

  /**
   * Admits and counts a request, or returns the reason for rejecting it. If concurrency is limited,
   * the caller must call `end` when an admitted request finishes.
   */
  begin(principal: Principal): RateLimitRejection | undefined {
    const { name, requestsPerSecond, concurrency } = principal;
    if (isUnlimited(principal)) return undefined;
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
      return { reason: `the limit is ${concurrency} concurrent requests`, retryAfterSeconds: 1 };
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
          reason: `the limit is ${requestsPerSecond} requests per second`,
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
