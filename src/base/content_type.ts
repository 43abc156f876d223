// Content types that several layers know. The first two are the defaults for text and bytes.

export const TEXT_TYPE = "text/plain; charset=utf-8";
export const BYTES_TYPE = "application/octet-stream";
/** Content type of the record that `kv.transact` stores under an idempotency key. */
export const RECEIPT_TYPE = "application/vnd.pontoon.receipt+json";

/**
 * The types under which Redis clients store strings from `Level.Unattended`. The parameter tells
 * eviction who wrote a value (invariant: redis-mark). Backups keep it, and readers do not see it.
 */
export const REDIS_TEXT_TYPE = `${TEXT_TYPE};by=redis`;
export const REDIS_BYTES_TYPE = `${BYTES_TYPE};by=redis`;
/** Start of the content types of Redis's hashes, lists, sets, sorted sets and streams. */
export const REDIS_COLLECTION_TYPE_PREFIX = "application/x-redis-";

const JSON_MEDIA_TYPE = /^application\/(?:json|[\w!#$&^.+-]+\+json) *(?:;|$)/i;

/** Reports whether a content type is `application/json` or has the `+json` suffix. */
export function isJson(contentType: string): boolean {
  return contentType === "application/json" || JSON_MEDIA_TYPE.test(contentType);
}

/** Returns the content type that readers see for a stored one. */
export function toPublicType(stored: string): string {
  if (stored === REDIS_TEXT_TYPE) return TEXT_TYPE;
  return stored === REDIS_BYTES_TYPE ? BYTES_TYPE : stored;
}

/** Returns whether a stored content type is that of a Redis client's string or of a collection. */
export function isRedisType(stored: string): boolean {
  return toPublicType(stored) !== stored || stored.startsWith(REDIS_COLLECTION_TYPE_PREFIX);
}

/** Inverts {@linkcode toPublicType} for a value that comes from Redis. */
export function toRedisType(type: string): string {
  if (type === TEXT_TYPE) return REDIS_TEXT_TYPE;
  return type === BYTES_TYPE ? REDIS_BYTES_TYPE : type;
}
