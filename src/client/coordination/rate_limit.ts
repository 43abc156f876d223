// Distributed rate limiter with fixed or sliding windows. Each check is one transaction.

import { checkOptions, OPTIONS } from "../option_names.ts";
import { encodeKeyFields, latin1OfKey } from "../encoding/key.ts";
import type { Kv } from "../client.ts";
import { ttlSeconds } from "../encoding/records.ts";
import type { TxnOperation, TxnOperationResult } from "../txn.ts";
import type { CallOptions } from "../types.ts";
import { coordinationPrefix } from "../../base/lock_keys.ts";

export interface RateLimitOptions extends CallOptions {
  /** Maximum number of hits per window. */
  readonly limit: number;
  readonly windowMs: number;
  /**
   * Algorithm:
   * - `fixed` (default): a window starts with the first hit after the previous window has ended.
   *   Rejected hits do not count.
   * - `sliding`: the previous window's count is weighted by its overlap with the last `windowMs`.
   *   Rejected hits count, and window boundaries depend on the clients' clocks.
   */
  readonly window?: "fixed" | "sliding";
  /** Number of hits that this call counts as. The default is 1. */
  readonly cost?: number;
}

export interface RateLimitResult {
  readonly allowed: boolean;
  /** Number of hits remaining in the window. */
  readonly remaining: number;
  /** Suggested delay before a retry, or 0 if the hit was allowed. */
  readonly retryAfterMs: number;
}

function parseCount(result: TxnOperationResult | undefined): number | undefined {
  return result?.op === "number" ? Number(result.value) : undefined;
}

/**
 * Returns the counter that a transaction has read, or null if there is none. The cached result of a
 * retry omits the counter, so it is read again. Returns undefined if that fails.
 */
async function readCounter(
  kv: Kv,
  key: string,
  result: TxnOperationResult | undefined,
  { signal, timeoutMs }: CallOptions,
): Promise<{ readonly value: unknown; readonly ttlMs?: number | undefined } | null | undefined> {
  if (result?.op !== "get") return undefined;
  if (result.entry !== undefined || !(result.revision > 0)) return result.entry ?? null;
  // The hit may have been counted, so the call must not fail as if it had no effect.
  return await kv.get(key, { signal, timeoutMs }).catch(() => undefined);
}

/**
 * Builds the operations that add `cost` to a counter, which expires `ttlMs` after its first hit.
 */
function hit(key: string, cost: number, ttlMs: number, max?: number): TxnOperation[] {
  const members = encodeKeyFields(latin1OfKey(key));
  return [
    { op: "increment", ...members, by: cost, ...(max === undefined ? {} : { max }) },
    { op: "touch", ...members, ttl: ttlSeconds(ttlMs), has: "no-expiry" },
  ];
}

/** Implements {@linkcode Kv.rateLimit}. */
export async function rateLimit(
  kv: Kv,
  name: string,
  options: RateLimitOptions,
): Promise<RateLimitResult> {
  checkOptions(options, OPTIONS.rateLimit);
  const { limit, windowMs, window = "fixed", cost = 1 } = options;
  for (const [option, value] of Object.entries({ limit, cost, windowMs })) {
    if (!(Number.isSafeInteger(value) && value >= 1)) {
      throw new RangeError(`${option} must be a positive integer: got ${value}`);
    }
  }
  const prefix = coordinationPrefix("rate", name);
  if (window === "fixed") {
    const key = `${prefix}fixed`;
    const read: TxnOperation = { op: "get", ...encodeKeyFields(latin1OfKey(key)) };
    const then = [...hit(key, cost, windowMs, limit), read];
    const { results } = await kv.txn({ then, onFailure: "continue" }, options);
    const count = parseCount(results[0]);
    if (count !== undefined) return { allowed: true, remaining: limit - count, retryAfterMs: 0 };
    const entry = await readCounter(kv, key, results[2], options);
    const retryAfterMs = entry?.ttlMs ?? windowMs;
    return {
      allowed: false,
      remaining: Math.max(0, limit - Number(entry?.value ?? limit)),
      retryAfterMs,
    };
  }
  const nowMs = Date.now();
  const index = Math.floor(nowMs / windowMs);
  const lastKey = `${prefix}${index - 1}`;
  const last: TxnOperation = { op: "get", ...encodeKeyFields(latin1OfKey(lastKey)) };
  const then = [...hit(`${prefix}${index}`, cost, 2 * windowMs), last];
  const { results } = await kv.txn({ then, onFailure: "continue" }, options);
  const passed = nowMs / windowMs - index;
  const current = parseCount(results[0]) ?? limit + 1;
  const previous = await readCounter(kv, lastKey, results[2], options);
  const before = previous === undefined ? limit : Number(previous?.value ?? 0);
  const count = current + before * (1 - passed);
  const allowed = count <= limit;
  return {
    allowed,
    remaining: Math.max(0, Math.floor(limit - count)),
    retryAfterMs: allowed ? 0 : Math.ceil(windowMs * (1 - passed)),
  };
}
