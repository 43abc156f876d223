// Renders the error reference from the table of problem codes, adding a cause and remedy to each.

import { type AnyProblemCode, PROBLEMS } from "../../src/http/problem.ts";
import { code, table } from "./markdown.ts";

const EXPLANATIONS: Readonly<Record<AnyProblemCode, string>> = {
  "invalid-key": "The key is empty or badly encoded. Use `key64` for binary keys.",
  "key-too-long": "The key exceeds 4,096 bytes.",
  "invalid-parameter": "A query parameter is unknown, repeated or invalid.",
  "invalid-condition": "`If-Match` or `If-None-Match` has an unsupported form.",
  "invalid-header": "A header value is invalid.",
  "invalid-json": "The body is not valid UTF-8 JSON, or is nested too deeply.",
  "invalid-body": "The body does not match the route's schema.",
  "invalid-cursor": "The cursor is malformed or belongs to another query.",
  "value-too-large": "The value or body exceeds a [limit](limits.md).",
  "body-incomplete": "The body was truncated.",
  "body-timeout": "The body arrived too slowly. The connection is closed.",
  "unsupported-media-type": "`Content-Type` or `Content-Encoding` is unsupported.",
  "unauthorized": "The bearer token is missing or unknown.",
  "forbidden":
    "The token lacks the role or prefix, or the [web page](security.md#origins-and-hosts) is not allowed.",
  "rate-limited": "The token exceeded its rate or concurrency limit.",
  "misdirected": "`Host` does not name this node. Add it with `--allow-host`.",
  "not-found": "The key or resource does not exist.",
  "no-such-route": "The path is unknown.",
  "method-not-allowed": "Use a method listed in `Allow`.",
  "condition-failed": "The condition is false. `revision` is the key's current revision.",
  "cross-partition":
    "The request must stay within one partition. Use a common `{tag}`, or the way that `detail` names.",
  "not-a-number": "The stored value is not a number of the required kind.",
  "wrong-type": "The operation does not apply to the value's type.",
  "out-of-range": "The result would exceed its bounds.",
  "long-value": "The value is a large collection. Read it in pages.",
  "no-such-items": "The items do not fit the collection: its type differs, or they already exist.",
  "locked": "Another client holds the lock. Set `wait` to queue for it.",
  "no-lease": "The lease expired or was dropped. Acquire a new lease or lock.",
  "too-many-leases": "The token has used its share of leases or leased keys.",
  "key-exists": "The key of a `putStamped` exists. Use distinct suffixes in one transaction.",
  "txn-too-large": "The transaction processes or returns too many bytes. Split it.",
  "range-too-large": "The ranges contain over 10,000 keys of a partition. Use `DELETE /keys`.",
  "idempotency-stale": "The session has already acknowledged this sequence number.",
  "idempotency-key-reused": "The idempotency key or outbox ID was used for another request.",
  "idempotency-table-full": "Too many results are cached. Wait, or use the SDK.",
  "unknown-partition": "The partition does not exist.",
  "history-gone": "The cursor or snapshot has expired. Scan again.",
  "watch-too-slow": "The watcher stopped reading. Resume from the last event ID.",
  "unknown-member": "No member has this name or ID.",
  "read-too-large": "A multi-key read exceeds its size limit. Read fewer keys.",
  "conflict": "The current state forbids the operation; see `detail`.",
  "feature-level":
    "The operation needs a higher [feature level](../how-to/upgrade.md#raise-the-feature-level).",
  "not-leader": "Forwarding is disabled. Send the request to `leader`.",
  "no-leader": "The partition has no reachable leader.",
  "overloaded": "A queue is full. Back off.",
  "disk-full": "Disk space is low, or an outbox is full. Free or add space.",
  "memory-full": "The memory limit is reached. Delete keys, add capacity or use `--tiering`.",
  "value-damaged": "The named key is unreadable. If `retryable` is false, overwrite or delete it.",
  "stopping": "The node is shutting down, or renewing its certificate. Use another node.",
  "busy":
    "The request waited until its deadline for a cross-partition transaction, a reservation, a consistent cut, or memory that was being freed.",
  "unavailable": "The request could not be executed; see `detail`.",
  "timeout": "A write or admin operation has an unknown outcome.",
  "internal": "The node failed; see its log. A write's outcome is unknown.",
};

export function renderErrors(): string {
  const rows = (Object.keys(PROBLEMS) as AnyProblemCode[])
    .sort((a, b) => PROBLEMS[a].status - PROBLEMS[b].status)
    .map((name) => {
      const { status, retryable } = PROBLEMS[name];
      return [`${status} ${code(name)}`, retryable ? "yes" : "no", EXPLANATIONS[name]];
    });
  return table(["Status and code", "Retryable", "Cause and remedy"], rows);
}
