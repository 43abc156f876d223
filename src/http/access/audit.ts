// Audit log for admin operations. It records each operation with its principal and status, as well
// as requests that access control rejected. Bearer tokens are never logged.

import { LogRateLimiter } from "../../base/log_rate_limiter.ts";
import type { Clock, Log } from "../../platform/ports.ts";

/**
 * Length at which a logged request body is truncated. A valid body is short: it only names a node,
 * a partition or a zone.
 */
const DOCUMENT_LENGTH_MAX = 1_000;
const PATH_LENGTH_MAX = 200;

/**
 * Name of the principal, or null if authentication is disabled or the request had no valid token.
 */
type By = string | null;

export class Audit {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #rejections = new LogRateLimiter();

  constructor(clock: Clock, log: Log) {
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * Logs an admin operation that its route executed or rejected. `document` is the parsed request
   * body.
   */
  logOperation(by: By, path: string, document: unknown, status: number): void {
    const text = JSON.stringify(document);
    const requested = text.length <= DOCUMENT_LENGTH_MAX
      ? document
      : text.slice(0, DOCUMENT_LENGTH_MAX);
    this.#log.log("info", "admin verb", {
      event: "admin.executed",
      by,
      path,
      document: requested,
      status,
    });
  }

  /**
   * Logs an admin request that access control rejected. Rate-limited, because any client can
   * trigger it.
   */
  logRejection(by: By, method: string, path: string, status: number): void {
    const left = this.#rejections.take(this.#clock.monotonicMs());
    if (left === undefined) return;
    this.#log.log("warn", "admin verb refused", {
      event: "admin.rejected",
      by,
      method,
      path: path.slice(0, PATH_LENGTH_MAX),
      status,
      ...(left === 0 ? {} : { notTold: left }),
    });
  }
}
