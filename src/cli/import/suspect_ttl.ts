// Recognizes a TTL that is probably a Unix time, as DynamoDB and Memcached store their expiries.

/** The warning, worded to follow "N keys". */
export const SUSPECT_TTLS =
  "have a TTL that looks like a Unix time. It was read as a duration, so they live for decades. " +
  "Subtract the present time from it, and import them again";

/** The Unix times that an expiry plausibly has: from 2001 to 20 years from now. */
const UNIX_MS_MIN = 1e12;
const AHEAD_MS_MAX = 20 * 365 * 86_400_000;

/** Returns whether a TTL in seconds was probably a Unix time in seconds or in milliseconds. */
export function isSuspectTtl(ttlMs = 0): boolean {
  return ttlMs >= UNIX_MS_MIN &&
    [ttlMs, ttlMs / 1000].some((ms) => ms >= UNIX_MS_MIN && ms <= Date.now() + AHEAD_MS_MAX);
}
