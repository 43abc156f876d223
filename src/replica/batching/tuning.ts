// Tuning constants for the batching of proposals. They trade latency for throughput, and none of
// them affects safety.

// Lingering of proposal batches (`batch_policy.ts`).

/** Maximum wait for the previous batch to commit. After that, sending is better than waiting. */
export const COMMIT_MS_MAX = 4;
/** Maximum wait after a commit if no requests arrive. */
export const LINGER_MS_MAX = 1;
/**
 * Maximum wait while requests keep arriving. A slow CPU reads {@linkcode FULL_MAX} in this time.
 */
export const EXTENDED_LINGER_MS_MAX = 8;
/** Fraction of the estimated clients that makes a batch full. A few clients are always late. */
export const FULL_FRACTION = 0.97;
/** Replacement for `FULL_FRACTION` when the clients appear to be open-loop. */
export const OPEN_LOOP_FULL_FRACTION = 0.34;
/** Number of consecutive expired lingers that indicates open-loop clients. */
export const EXPIRED_LINGERS_MAX = 8;
/**
 * Client count up to which a batch waits for every client, since a straggler costs a whole batch.
 */
export const FEW_CLIENTS = 8;
/**
 * Number of batches for which an expired linger lowers the threshold. During that time, one of a
 * few clients may be missing.
 */
export const LENIENT_BATCHES = 32;
/**
 * Size at which a batch is always full. Waiting longer would save little and leave the disks idle.
 */
export const FULL_MAX = 64;
/** Number of consecutive event loop iterations without a request that end the wait. */
export const EMPTY_ROUNDS = 3;

// Scheduler turns (`../scheduler.ts`).

/**
 * Number of client requests in flight from which peer messages wait for the end of the event loop
 * iteration instead of starting a turn at once. The messages of all peers and the new requests then
 * share one sync and one write per peer. A node with fewer requests saves that iteration instead.
 */
export const BUSY_REQUESTS = 8;
