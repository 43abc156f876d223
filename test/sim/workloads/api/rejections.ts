// The errors that a fault or a shrunk limit can cause. `excuses.ts` decides when they are allowed.
// Without that check, a product that rejected every request would be linearizable.

import type { LimitOverrides, ShrinkableLimit } from "../../limits/ranges.ts";

/** Errors that a fault can cause, as Redis replies or as `code (status): detail`. */
export const TRANSIENT = new RegExp(
  "^(TRYAGAIN|CLUSTERDOWN|MISCONF|OOM|UNBLOCKED|UNKNOWN) |\\((429|503|504)\\)|" +
    "^(connection|deadline|aborted|closed|not-leader|history-gone|body-incomplete|lease-lost)\\b|" +
    "no replica",
);

const TXN_TOO_LARGE =
  "txn-too-large|read, write or return too many bytes|fits in one log entry|reads or writes too much";
/**
 * The SDK retries these errors, so an attempt may start just before the deadline and time out at the
 * client or the node. The client's other calls may stay queued behind it.
 */
const RETRIED =
  "^deadline .* (the attempt timed out|attempts, last error: timeout|the call was still queued)";
const TABLE_FULL = `idempotency.table|${RETRIED}`;
const TOO_MANY_LEASES = "too-many-leases";
const LEADER_OVERLOADED = "leader has too many requests in flight";
const UNRESOLVED = "too many unresolved transactions";
const TOO_MANY_SCANS = "too many snapshot scans are open";
const HISTORY_GONE = "EXEC was aborted by WATCH|^history-gone";

/**
 * The error that each shrunk limit may cause, even on an idle cluster. Each is a regular expression
 * in which `#` stands for the limit's value. Other limits must not be noticeable.
 */
const CAUSED_BY_LIMIT: { readonly [Name in ShrinkableLimit]?: string } = {
  CACHE_SIZE_BYTES_MAX_DEFAULT: "^copy-too-large",
  CLEARINGS_MAX: "too many range deletions",
  COMMITS_REMEMBERED_MAX: UNRESOLVED,
  CUTS_WAITING_MAX: "no consistent cut was found|wait for a snapshot",
  SNAPSHOT_HOLDERS_MAX: "wait for a snapshot",
  // Without the history, a node cannot prove that a watched key stayed absent.
  HISTORY_BYTES_MAX: HISTORY_GONE,
  HISTORY_EVENTS_MAX: HISTORY_GONE,
  IDEMPOTENCY_BYTES_MAX: TABLE_FULL,
  IDEMPOTENCY_OUTCOMES_MAX: TABLE_FULL,
  IDEMPOTENCY_SESSIONS_MAX: TABLE_FULL,
  IDEMPOTENCY_SESSIONS_MAX_SHARED: TABLE_FULL,
  LEASED_KEYS_MAX: `${TOO_MANY_LEASES}|${UNRESOLVED}`,
  LEASES_MAX: TOO_MANY_LEASES,
  LOCKED_RANGES_MAX: UNRESOLVED,
  SNAPSHOTS_PER_TOKEN_MAX: TOO_MANY_SCANS,
  PINNED_VIEWS_MAX: TOO_MANY_SCANS,
  PINNED_VIEWS_RETAINED_BYTES_MAX: "the snapshot is no longer available",
  PREPARED_SIZE_BYTES_MAX: UNRESOLVED,
  PREPARED_TRANSACTIONS_MAX: UNRESOLVED,
  PROPOSAL_QUEUE_BYTES_MAX: LEADER_OVERLOADED,
  READ_DOCUMENTS_WORK_BYTES_MAX: "too many large collections for one read",
  // `WATCH` reads its keys, and its failure discards the transaction.
  READ_SIZE_BYTES_MAX: "the keys and values exceed \\d+ bytes|^EXECABORT .* previous errors",
  REDIS_BACKLOG_SIZE_BYTES_MAX: "replies queued behind an earlier command",
  REDIS_CONFLICTS_MAX: "too many conflicts",
  REDIS_FORWARDED_SIZE_BYTES_MAX: "Cannot (forward|combine) more than",
  REQUESTS_IN_FLIGHT_MAX: "has too many requests in flight",
  READ_MANY_HELD_MAX: "leader has too many large responses in flight",
  TXN_RESPONSE_SIZE_BYTES_MAX: TXN_TOO_LARGE,
  TXN_OPERATIONS_MAX: "and write at most # until",
  TXN_RANGE_KEYS_MAX:
    "ranges contain more than # keys|range-too-large|fits in one log entry|reads or writes too much",
  TXN_READ_SIZE_BYTES_MAX: TXN_TOO_LARGE,
  TXN_WORK_SIZE_BYTES_MAX: TXN_TOO_LARGE,
  // A single write exceeds this limit while an entry waits for a cold value.
  UNAPPLIED_SIZE_BYTES_MAX: LEADER_OVERLOADED,
  UNCOMMITTED_SIZE_BYTES_MAX: LEADER_OVERLOADED,
};

/** Returns the shrunk limit whose own error `message` is, if there is one. */
export function findCausingLimit(message: string, limits: LimitOverrides): string | undefined {
  return Object.entries(limits).find(([name, value]) => {
    const error = CAUSED_BY_LIMIT[name as ShrinkableLimit];
    return error !== undefined && new RegExp(error.replace("#", `${value}`)).test(message);
  })?.[0];
}

/** Returns `limits` without those that can cause an error on an idle cluster. */
export function withoutCapacityLimits(limits: LimitOverrides): LimitOverrides {
  return Object.fromEntries(Object.entries(limits).filter(([name]) => !(name in CAUSED_BY_LIMIT)));
}
