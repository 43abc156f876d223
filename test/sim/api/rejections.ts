// Decides which errors a valid request may get. Without this check, a product that rejected every
// request would be linearizable.

import type { LimitOverrides } from "../limits/ranges.ts";

/** Errors that a fault can cause, as Redis replies or as `code (status): detail`. */
const TRANSIENT = new RegExp(
  "^(TRYAGAIN|CLUSTERDOWN|MISCONF|OOM|UNBLOCKED|UNKNOWN) |\\((429|503|504)\\)|" +
    "^(connection|deadline|aborted|closed|not-leader|history-gone|body-incomplete|lease-lost)\\b|" +
    "no replica|rounds of reads|Cannot combine",
);

/** Errors that even an idle cluster may return, and the limits that must have been shrunk. */
const CAUSED_BY_LIMITS: readonly (readonly [error: RegExp, limits: RegExp])[] = [
  [/too.large|too much|more than|exceed|too many/, /^(TXN|READ|REDIS)_/],
  [/idempotency.table/, /^IDEMPOTENCY_/],
  [
    /overloaded|^TRYAGAIN|unavailable|busy|^UNKNOWN .*replay/,
    /FLIGHT|QUEUE|UNCOMMITTED|HELD|PREPARED|COMMITS|CLEARINGS/,
  ],
];

export interface ClusterCondition {
  readonly limits: LimitOverrides;
  /** Whether all nodes are up and the client is alone. */
  readonly isIdle: boolean;
  readonly isUpgrading: boolean;
}

export function isJustified(message: string, cluster: ClusterCondition): boolean {
  if (!cluster.isIdle && TRANSIENT.test(message)) return true;
  if (cluster.isUpgrading && /feature.level/.test(message)) return true;
  const shrunk = Object.keys(cluster.limits);
  return CAUSED_BY_LIMITS.some(([error, limits]) =>
    error.test(message) && shrunk.some((name) => limits.test(name))
  );
}
