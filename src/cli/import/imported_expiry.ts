// The rule that gives each imported key its expiry. A key that has expired stays expired.

import type { ExpiryMode } from "../backup/restored_expiry.ts";

export const LONG_TTL_MEANINGS = ["unix-time", "duration"] as const;

export interface ExpiryOptions {
  /** Whether a recorded time of expiry counts, as by default, or the TTL that remained. */
  readonly expiry?: ExpiryMode;
  /** Meaning of a TTL that looks like a Unix time. Without it, such a TTL is refused. */
  readonly longTtls?: typeof LONG_TTL_MEANINGS[number];
}

export interface ImportedExpiry {
  readonly ttlMs?: number | undefined;
  /** Unix time in milliseconds. */
  readonly expiresAt?: number | undefined;
}

/** The Unix times that an expiry plausibly has: from 2001 to 20 years from now. */
const UNIX_MS_MIN = 1e12;
const AHEAD_MS_MAX = 20 * 365 * 86_400_000;

/** Returns the Unix time that a TTL probably is, as DynamoDB and Memcached store their expiries. */
function findUnixTimeMs(ttlMs = 0): number | undefined {
  if (ttlMs < UNIX_MS_MIN) return undefined;
  return [ttlMs, ttlMs / 1000].find((ms) => ms >= UNIX_MS_MIN && ms <= Date.now() + AHEAD_MS_MAX);
}

/** Reads a TTL that no export has written. Throws `TypeError` if its meaning is in doubt. */
export function interpretTtl(
  ttlMs: number | undefined,
  { longTtls }: ExpiryOptions,
): ImportedExpiry {
  const expiresAt = findUnixTimeMs(ttlMs);
  if (expiresAt === undefined || longTtls === "duration") return { ttlMs };
  if (longTtls === "unix-time") return { expiresAt };
  throw new TypeError(
    `the TTL looks like a Unix time, ${new Date(expiresAt).toISOString()}. Pass ` +
      "--long-ttls unix-time to read it so, or --long-ttls duration if the key should live for decades",
  );
}

/** Returns the expiry with which a key is written, or undefined if it has passed. */
export function chooseImportedExpiry(
  { ttlMs, expiresAt }: ImportedExpiry,
  { expiry }: ExpiryOptions,
): ImportedExpiry | undefined {
  if (expiresAt === undefined || expiry === "restore-point" && ttlMs !== undefined) {
    return { ttlMs };
  }
  const leftMs = expiresAt - Date.now();
  return leftMs > 0 ? { ttlMs: leftMs, expiresAt } : undefined;
}
