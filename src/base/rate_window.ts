// Window counters of rate limits. The SDK and `POST /rate-limit` both build their transactions
// here, in the form that `POST /txn` takes, so they share one count.

import { coordinationPrefix } from "./lock_keys.ts";

export interface RateLimitResult {
  readonly allowed: boolean;
  /** Number of hits remaining in the window. */
  readonly remaining: number;
  /**
   * Delay after which the hit will be allowed unless other hits come first, or 0 if it was allowed.
   */
  readonly retryAfterMs: number;
}

export interface RateRule {
  /** Maximum number of hits per window. */
  readonly limit: number;
  readonly windowMs: number;
  /** Number of hits that the request counts as. */
  readonly cost: number;
}

/** Returns the key of a counter: that of the fixed window, or of the sliding window's interval. */
export function rateCounterKey(name: string, interval: number | "fixed"): string {
  return coordinationPrefix("rate", name) + interval;
}

/**
 * Builds a transaction that adds a hit to the counter unless that exceeds the limit, and then reads
 * the counter. The counter expires `ttlSeconds` after its first hit.
 */
export function hitTxn(key: string, { limit, cost }: RateRule, ttlSeconds: number) {
  return {
    then: [
      { op: "increment", key, by: cost, max: limit },
      { op: "touch", key, ttl: ttlSeconds, has: "no-expiry" },
      { op: "get", key },
    ],
    onFailure: "continue",
  } as const;
}

/** Returns the verdict of a fixed window whose counter has risen to `count`. */
export function allowFixed({ limit }: RateRule, count: number): RateLimitResult {
  return { allowed: true, remaining: limit - count, retryAfterMs: 0 };
}

/**
 * Returns the verdict of a fixed window whose limit was reached. If the counter is unknown, as
 * after a replay that omits it, the limit counts as used up for a whole window.
 */
export function denyFixed(
  { limit, windowMs }: RateRule,
  count = limit,
  ttlMs = windowMs,
): RateLimitResult {
  return { allowed: false, remaining: Math.max(0, limit - count), retryAfterMs: ttlMs };
}

/** Counts of a sliding window, without the hit that is being judged. */
export interface SlidingCounts {
  readonly previous: number;
  readonly current: number;
  /** Time since the current interval started. */
  readonly elapsedMs: number;
}

/** Returns the verdict of a sliding window, which weights the previous interval by its overlap. */
export function judgeSliding(
  { limit, windowMs, cost }: RateRule,
  { previous, current, elapsedMs }: SlidingCounts,
): RateLimitResult {
  const leftMs = windowMs - elapsedMs;
  const room = limit - current - previous * leftMs / windowMs;
  if (cost <= room) return { allowed: true, remaining: Math.floor(room - cost), retryAfterMs: 0 };
  // The hit fits once the older interval's overlap has shrunk to the capacity that the newer one
  // leaves.
  let waitMs = leftMs;
  if (current + cost <= limit) waitMs -= windowMs * (limit - current - cost) / previous;
  else if (cost <= limit) waitMs += windowMs - windowMs * (limit - cost) / current;
  // A timer can fire a millisecond before the wall clock has advanced by its delay.
  const retryAfterMs = Math.ceil(waitMs) + 1;
  return { allowed: false, remaining: Math.max(0, Math.floor(room)), retryAfterMs };
}
