// The errors of clocks that Pontoon tolerates, as `docs/reference/guarantees.md` states them.

/** Largest drift of a clock that is tolerated, as a fraction of the true rate. */
export const DRIFT_RATE_MAX = 0.125;

/**
 * Time by which a TTL or a lease can end early: the difference between correct clocks, plus the
 * drift that a leader has not yet corrected.
 */
export const EARLY_EXPIRY_MS_MAX = 100;

/** Resolution of the system's uptime. Up to twice as much of each sleep goes unnoticed. */
export const UPTIME_RESOLUTION_MS = 1000;
