// Limits of the HTTP API and the Deno KV frontend.

import { TXN_SIZE_BYTES_MAX } from "./store.ts";
import { KiB, MiB } from "./units.ts";

/**
 * Maximum body size of a request that adds collection items. It fits any page that was read,
 * including JSON escapes. A larger body is rejected with 413.
 */
export const ITEMS_BODY_SIZE_BYTES_MAX = 4 * MiB;
/**
 * Maximum number of comparisons in an HTTP transaction: the 5,000 reads of `kv.transact`, and room
 * for its guards and idempotency key. A request with more is rejected with 400.
 */
export const TXN_REQUEST_COMPARES_MAX = 5100;
/**
 * Maximum number of comparisons and operations that are validated in one step, which takes a few
 * milliseconds if all are invalid. A longer transaction is validated in time slices.
 */
export const TXN_VALIDATED_AT_ONCE_MAX = 32;
/** Maximum number of range comparisons in addition to those. More are rejected with 400. */
export const TXN_RANGE_COMPARES_MAX = 32;
/**
 * Maximum number of operations in each branch of an HTTP transaction. A request with more is
 * rejected with 400.
 */
export const TXN_REQUEST_OPERATIONS_MAX = 1000;
/**
 * Maximum size of one request batch (one line) in `POST /calls`. The SDK sends batches of up to 256
 * Ki characters, or a single larger call. A larger batch is rejected with `value-too-large`.
 */
export const CALLS_LINE_SIZE_BYTES_MAX = 4 * MiB;
/** Maximum body size of an admin request. A larger body is rejected with 413. */
export const ADMIN_BODY_SIZE_BYTES_MAX = 64 * KiB;
/** Size up to which a request body is read in one piece. Larger bodies are read chunk by chunk. */
export const BODY_WHOLE_SIZE_BYTES_MAX = 64 * KiB;
/**
 * Maximum number of JSON values in one request batch or one page of items, which is parsed in a
 * single step of about 30 ms. A body with more is rejected.
 */
export const JSON_VALUES_MAX = 200_000;
/**
 * Highest `limit` of a scan with a JSON response. A higher value is rejected with
 * `invalid-parameter`.
 */
export const SCAN_LIMIT_MAX = 10_000;
/**
 * Maximum size of the keys and values in the JSON response of a scan. At the limit, the response
 * ends early with a cursor.
 */
export const SCAN_RESPONSE_SIZE_BYTES_MAX = 16 * MiB;
/**
 * Maximum size of one watcher's send queue. At the limit, backpressure pauses reading the history
 * for that watcher.
 */
export const WATCH_QUEUE_SIZE_BYTES_MAX = 256 * KiB;
/**
 * Maximum number of watch streams on one node, which take 60 to 80 KB each. Beyond it, a new watch
 * is rejected with 503 `overloaded`.
 */
export const WATCHES_MAX = 20_000;
/**
 * Chunk size of a large response. One chunk takes less than 1 ms of the event loop for raw bytes,
 * and a few ms for JSON.
 */
export const RESPONSE_CHUNK_SIZE_BYTES = 128 * KiB;
/** Size of a partition's changes at which one incremental backup response ends. */
export const CHANGES_SIZE_BYTES_MAX = 1 * MiB;
/**
 * Size of the records that a batch request may read without reserving memory for a large response.
 */
export const BATCH_READS_SIZE_BYTES = 256 * KiB;
/**
 * Size of the records that a larger batch request reads ahead of its client, in memory that it
 * reserves. If the reservation fails, its reads fail with 503 `overloaded`.
 */
export const BATCH_READS_SIZE_BYTES_LONG = 8 * MiB;
/**
 * Maximum number of independent operations in one batch request. A request with more is rejected
 * with 400.
 */
export const BATCH_OPERATIONS_MAX = 1000;
/**
 * Maximum number of elements in a list of a JSON request, such as its operations. A longer list is
 * rejected with `invalid-body`.
 */
export const DOCUMENT_LIST_MAX = 1000;
/**
 * Maximum nesting depth of JSON arrays and objects, which common parsers in other languages also
 * accept. Deeper JSON is rejected. Logs replay with this value (`store/commands/edited_type.ts`).
 */
export const JSON_DEPTH_MAX = 512;
/** Maximum body size of one batch request. A larger body is rejected with 413. */
export const BATCH_BODY_SIZE_BYTES_MAX = 16 * MiB;
/**
 * Maximum body size of one Deno KV request. It fits 1,000 mutations of 800 KiB in total, their
 * keys, and 100 checks. A larger body is rejected.
 */
export const KV_CONNECT_BODY_SIZE_BYTES_MAX = 2 * MiB;
/** Maximum number of Deno KV watches on one node. Beyond it, a new watch is rejected with 503. */
export const KV_CONNECT_WATCHES_MAX = 10_000;
/** Maximum number of tokens in the token file. A file with more is rejected. */
export const TOKENS_MAX = 1000;
/** Maximum number of cached headers. Hashing on every request would cost a quarter of a put. */
export const TOKEN_HEADERS_CACHED_MAX = 256;
/** Number of steps without a pause after which the stream yields to the event loop. */
export const DUMP_STEPS_AT_ONCE = 8;
/** Maximum number of remembered attempts. The oldest is evicted first. */
export const OLD_BACKUP_ATTEMPTS_MAX = 4096;
/**
 * Total size of the large requests of one size class that a node executes concurrently. Further
 * requests wait. A request is large above `BODY_WHOLE_SIZE_BYTES_MAX`.
 */
export const UPLOADS_SIZE_BYTES_MAX = 64 * MiB;
/** The same as a share of the node's memory limit, if that is less. */
export const UPLOADS_MEMORY_SHARE = 1 / 32;
/**
 * Multiple of that size that the requests of one size class may announce while they arrive, wait
 * and execute. Further ones wait unread.
 */
export const UPLOADS_HELD_BUDGETS = 3;
/** Size of the largest request in the class of small uploads. */
export const UPLOAD_SMALL_SIZE_BYTES_MAX = 320 * KiB;
/** Size of the largest request in the class of medium uploads. Larger ones form a third class. */
export const UPLOAD_MEDIUM_SIZE_BYTES_MAX = 2304 * KiB;
/** Idle time after which an upload counts only with the bytes received so far. */
export const UPLOAD_STALLED_MS = 1_000;
/** Length of buffered results, in characters, above which they are flushed immediately. */
export const CALLS_RESPONSE_LENGTH_MAX = 256 * 1024;
/**
 * Maximum number of calls of one batch in flight. The rest of a large batch thus waits for its
 * client to read results, which the admission gate cannot observe. The SDK's batches are smaller.
 */
export const CALLS_IN_FLIGHT_MAX = 1024;
/** Length of unread results, in characters, at which the node stops reading from the client. */
export const CALLS_UNREAD_LENGTH_MAX = 1024 * 1024;
/**
 * Total length of unfinished batches, in characters, at which the node stops reading from the
 * client. It is large so that calls that wait for minutes do not block other calls.
 */
export const CALLS_OPEN_LENGTH_MAX = 16 * 1024 * 1024;
/**
 * Largest value returned in a batch. A larger value would delay other results, so the client must
 * fetch it with a separate request.
 */
export const FAST_PATH_VALUE_SIZE_BYTES_MAX = 64 * KiB;
/** Largest value that is serialized as soon as it is read. Many reads can complete in one turn. */
export const FAST_PATH_IMMEDIATE_SIZE_BYTES_MAX = 1024;
/**
 * Maximum cursor length. 1,024 partitions take 7 KiB, or 17 KiB if their revisions differ widely,
 * and the key in a scan cursor adds up to 5.5 KiB.
 */
export const CURSOR_LENGTH_MAX = 24 * 1024;
/** Maximum number of open streams. A browser opens one per tab. */
export const DASHBOARD_STREAMS_MAX = 32;
/** Largest input that is parsed in one step, which takes a few milliseconds at worst. */
export const JSON_WHOLE_BYTES_MAX = 32 * KiB;
/**
 * Maximum number of control characters in a text value that is returned as a JSON string, which
 * take about 40 ms to escape. A value with more, such as a sparse bitmap, is returned as base64.
 */
export const JSON_CONTROL_CHARACTERS_MAX = 1 * MiB;
/** Bytes scanned between clock checks, which takes less than a millisecond. */
export const JSON_SCAN_BYTES = 32 * KiB;
/** Maximum size of a body excluding its top-level arrays. */
export const JSON_FRAME_BYTES_MAX = 64 * KiB;
/** Maximum number of top-level arrays. Every valid body has fewer. */
export const JSON_LISTS_MAX = 16;
/** Maximum number of fields in an operation. Every valid operation has fewer. */
export const JSON_MEMBERS_MAX = 32;
/** Body size limit of `POST …/ttl` and `…/increment`, which contain only a few numbers. */
export const POST_BODY_SIZE_BYTES_MAX = 1024;
/**
 * Maximum number of local replicas for which per-partition metrics are included by default. Above
 * this, a scrape must request them, because 1,024 partitions produce 800 kB.
 */
export const METRICS_DETAILED_MAX = 64;
/** Twice the transaction limit: base64 adds a third, and the rest allows for JSON syntax. */
export const TXN_BODY_SIZE_BYTES_MAX = 2 * TXN_SIZE_BYTES_MAX;
/** Default `limit` of a scan whose response is one JSON document. */
export const SCAN_JSON_LIMIT_DEFAULT = 1000;
/** Maximum number of records taken from the merge per step. */
export const SCAN_CHUNK_RECORDS = 1000;
/** Number of unread bytes at which further events are left queued in their watches. */
export const WATCH_AHEAD_BYTES_MAX = 64 * KiB;
/** Number of partitions read concurrently, which bounds the events buffered in memory. */
export const WATCH_POLL_PARTITIONS_MAX = 8;
/** Maximum attempts of a write whose generation or summed keys change concurrently. */
export const KV_CONNECT_ATTEMPTS_MAX = 30;
/** Size of the database ID cache, which saves computing a hash for every request. */
export const KV_CONNECT_IDS_KNOWN_MAX = 1000;
/** Pool size, a little more than the deepest nesting of messages. */
export const KV_CONNECT_SPARE_WRITERS_MAX = 8;
/** Responses per turn. Fewer cost extra turns, and more leave the client idle. */
export const KV_CONNECT_RESPONSES_PER_TURN = 16;

/** Maximum time for which one request samples hot keys. It is well below a request's timeout. */
export const HOT_SAMPLING_MS_MAX = 30_000;
/**
 * Maximum number of concurrent samplings of hot keys on a node. Each adds work to every request.
 */
export const HOT_SAMPLINGS_MAX = 4;
/** Maximum number of hot keys in a response. */
export const HOT_KEYS_MAX = 100;
/**
 * Number of keys that a sampling tracks. It finds every key with over 0.2% of a node's accesses.
 */
export const HOT_SUMMARY_KEYS_MAX = 1024;
/** Size of a chunk of a watch's stream, by which the progress of a slow client shows. */
export const WATCH_CHUNK_BYTES_MAX = 64 * KiB;
/** Size from which the watches of a node share the bytes of a value. */
export const WATCH_SHARED_BYTES_MIN = 4096;
/**
 * Minimum number of multi-partition watches at which idle watches sleep. Their shared readers bring
 * all changes to this node, which a few watches do not justify.
 */
export const SLEEPING_WATCHES_MIN = 32;
