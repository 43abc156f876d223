// Limits of the value files that hold the cold tier.

import { KiB, MiB } from "./units.ts";

/**
 * Minimum size at which a value file is closed. Between the minimum and the maximum, a file is
 * closed at a sixteenth of its partition's cold data, so that compaction works in small steps.
 */
export const VALUE_FILE_BYTES_MIN = 1 * MiB;
/** Maximum size at which a value file is closed. The last entry may extend beyond it. */
export const VALUE_FILE_BYTES_MAX = 32 * MiB;
/** Size of one write buffer, and thus of one write. A larger entry gets a dedicated buffer. */
export const VALUE_WRITE_BYTES = 256 * KiB;
/** Maximum size of a node's write buffers. At the limit, eviction, compaction and loading wait. */
export const VALUE_BUFFERED_BYTES_MAX = 16 * MiB;
/** Bytes written to a value file between two syncs, so that no sync delays the WAL for long. */
export const VALUE_SYNC_EVERY_BYTES = 8 * MiB;
/** Delay before a write, or an open for lack of descriptors, is retried. */
export const VALUE_RETRY_MS = 250;
/**
 * Maximum number of open handles to value files on a node. At the limit, the least recently used
 * idle handle is closed. At most half of them have unsynced data.
 */
export const VALUE_FILES_OPEN_MAX = 256;
/** Maximum number of value reads in flight on a node. Further reads wait, in priority order. */
export const VALUE_READS_IN_FLIGHT_MAX = 16;
/** Size of a merged read, and of a sequential read of compaction or scrubbing. */
export const VALUE_READ_BYTES = 256 * KiB;
/** Maximum distance between two entries that one read covers. Beyond it, each gets its own read. */
export const VALUE_READ_GAP_BYTES_MAX = 4 * KiB;
/** Maximum number of concurrent requests to peers for damaged values. Further repairs wait. */
export const VALUE_REPAIRS_IN_FLIGHT_MAX = 8;
/**
 * Maximum size of the cold values that one request holds. It exceeds the largest response. A
 * request that needs more fails.
 */
export const VALUE_SCOPE_BYTES_MAX = 128 * MiB;
/**
 * Size of the misses that a read fetches after its first trial. Later rounds fetch as much as the
 * read already holds.
 */
export const VALUE_FIRST_FETCH_BYTES = 4 * MiB;
/**
 * Maximum size of a node's fetched values, for each of apply, requests and background work. One
 * scope at a time may exceed it, and the others wait.
 */
export const VALUE_FETCHED_BYTES_MAX = 32 * MiB;
/**
 * Number of times that a read may find a fetched value replaced by another cold one. At the limit,
 * eviction pauses until the read ends.
 */
export const VALUE_REFETCHES_MAX = 2;
/** Ratio of a partition's file sizes to its live bytes, above which compaction runs. */
export const VALUE_COMPACTION_RATIO = 1.5;
/** Entries that compaction or scrubbing examines before it yields to the event loop. */
export const VALUE_STEP_ENTRIES = 1024;
/** Delay before compaction returns to a file with a value that could not be read or repaired. */
export const VALUE_COMPACTION_RETRY_MS = 60_000;
/** Time for which the deletion of files may block the event loop. The rest is deleted later. */
export const VALUE_DELETION_SLICE_MS = 4;
/** Rate at which a node scrubs value files. A pass over 20 GiB takes about six hours. */
export const VALUE_SCRUB_BYTES_PER_SECOND = 1 * MiB;
/** Timeout of a request for a damaged value, after which the repair tries the next peer. */
export const VALUE_REPAIR_TIMEOUT_MS = 2000;
/** Maximum number of repair requests that a node serves concurrently. Further peers must retry. */
export const VALUE_REPAIRS_SERVED_MAX = 32;
/**
 * Time for which apply waits for an unavailable peer that may have a damaged value. Then the
 * replica also requests a snapshot, and uses whichever arrives first.
 */
export const VALUE_REPAIR_WAIT_MS_MAX = 5000;
/**
 * Maximum size of the value files that only a node's pinned views, or only its backups, retain
 * while it has reached its disk reserve. Beyond it, the largest is released.
 */
export const PINNED_FILE_BYTES_MAX = 64 * MiB;
/** Number of results that are held back in order to reach the next fetch. */
export const FETCHED_RESULTS_AHEAD_MAX = 16;
