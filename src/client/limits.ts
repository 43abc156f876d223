// The size and count limits of the SDK. It is packaged separately from the node, so it has its own
// table, which follows the conventions of `src/base/limits.ts`.

/** Default of a prefix cache's `maxBytes`. */
export const CACHE_SIZE_BYTES_MAX_DEFAULT = 64 * 1024 * 1024;
/** Number of batches sent to a node before a stream is opened. Most short scripts send no more. */
export const BATCHES_BEFORE_STREAM = 2;
/**
 * Maximum number of batches per queue that await a first response. More would make batches smaller.
 */
export const PENDING_BATCHES_MAX = 1;
/** Maximum number of calls in one batch. Further calls go into the next batch. */
export const BATCH_CALLS_MAX = 500;
/** Maximum length of a batch, in characters. */
export const BATCH_LENGTH_MAX = 256 * 1024;
/**
 * Maximum body length of a batched call, in characters or bytes. A larger body would delay its
 * batch.
 */
export const BATCHED_BODY_LENGTH_MAX = 64 * 1024;
/**
 * Number of internal server errors per call that are retried. A repeated one is a bug, not an
 * outage.
 */
export const CALL_FAULTS_MAX = 2;
/** Maximum concurrency of `callEach`, which is enough for a few batches per node. */
export const CALL_CONCURRENCY_MAX = 2048;
/** Maximum length of a header line or a chunk-size line. */
export const DUPLEX_LINE_LENGTH_MAX = 16 * 1024;
/** Maximum number of calls that have lost their permit, as a multiple of the limit. */
export const LIMITER_DISPLACED_MAX = 16;
/**
 * Maximum distance between a new sequence number and the oldest open one in its partition. It
 * bounds the results that the cluster caches for one client.
 */
export const SESSION_WINDOW = 8192;
/**
 * Maximum number of retries after `overloaded` that a client can save up. Without any, a call waits
 * for the next success.
 */
export const RETRY_TOKENS_MAX = 100;
/** Default of `maxInFlight`. */
export const IN_FLIGHT_DEFAULT = 256;
/** Default of `maxWatches`. */
export const WATCHES_DEFAULT = 64;
/**
 * Number of unclaimed messages that a receiver lists. It picks one of the first few at random, to
 * reduce contention.
 */
export const QUEUE_CANDIDATES_MAX = 64;
/** Default of a listing's `pageSize`. */
export const LIST_PAGE_SIZE_DEFAULT = 2000;
/** Size at which a page of a listing or a poll ends, until its link has been measured. */
export const PAGE_SIZE_BYTES_INITIAL = 1024 * 1024;
/** Size below which no transfer is shrunk to fit its link, because round trips would dominate. */
export const TRANSFER_SIZE_BYTES_MIN = 64 * 1024;
/** Highest `pageSize` that a node accepts. A higher one is rejected without a request. */
export const LIST_PAGE_SIZE_MAX = 10_000;
/**
 * Maximum number of buffered events per watch. A slow consumer that reaches it leaves the shared
 * stream and rejoins later.
 */
export const WATCH_WAITING_EVENTS_MAX = 1000;
/**
 * Maximum length of the buffered events of a watch, with the same behaviour as
 * `WATCH_WAITING_EVENTS_MAX`.
 */
export const WATCH_WAITING_LENGTH_MAX = 4 * 1024 * 1024;
/** Maximum number of keys that a transaction reads, apart from its idempotency key. */
export const TRANSACT_KEYS_MAX = 5000;
/** Maximum number of distinct guards of a transaction. More throw `RangeError`. */
export const TRANSACT_GUARDS_MAX = 32;
/** Maximum number of separate ranges that a transaction lists. More throw `RangeError`. */
export const TRANSACT_RANGES_MAX = 32;
/** Maximum number of operations in one request of a transaction, and thus of its writes. */
export const TRANSACT_OPERATIONS_MAX = 1000;
/** Maximum number of different warnings about options per client. Later ones are dropped. */
export const OPTION_WARNINGS_MAX = 100;
/** Maximum length of an `idempotencyKey` in base64url, which leaves room in its header. */
export const IDEMPOTENCY_KEY_LENGTH_MAX = 240;
/** Number of calls in flight up to which all reads go to the leader, where they share a batch. */
export const UNSPREAD_CALLS_MAX = 16;
/** Number of own writes of single keys in a prefix that hold back only those keys offline. */
export const WRITTEN_KEYS_MAX = 1024;
/** Longest `Pontoon-Min-Applied` header. Reverse proxies commonly reject 8 KiB of headers. */
export const MIN_APPLIED_LENGTH_MAX = 4096;
