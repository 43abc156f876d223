// Tuning constants for the batching of proposals. They trade latency for throughput, and none of
// them affects safety.

// Proposal batches (`proposal_batcher.ts`).

/**
 * Share of the clients for which a leader's batch waits even if they do not come back on cue. That
 * keeps the rounds of a busy node at about three in flight.
 */
export const OPEN_LOOP_SHARE = 0.34;

/**
 * Longest wait of a batch for the leader's running sync. The followers can commit without the
 * leader's disk, so a disk that hangs must not stop writes or expiry.
 */
export const SYNC_WAIT_MS_MAX = 50;

// Scheduler turns (`../scheduler.ts`).

/**
 * Number of client requests in flight from which peer messages wait for the end of the event loop
 * iteration instead of starting a turn at once. The messages of all peers and the new requests then
 * share one sync and one write per peer. A node with fewer requests saves that iteration instead.
 */
export const BUSY_REQUESTS = 8;
