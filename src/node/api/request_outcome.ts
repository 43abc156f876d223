// Tracks the outcome of a request that takes several attempts or steps. The outcome starts as
// `none` and can only move to `unknown`, so a later rejection cannot deny an earlier effect
// (invariant: outcome-per-call).

import { failure } from "./errors.ts";
import type { Failure } from "./api_types.ts";

export class RequestOutcome {
  #hasEffect = false;
  /** The latest failure whose own outcome was unknown. */
  #unknown: Failure | undefined;

  /** Whether the request has had no effect so far and never will. */
  get isNone(): boolean {
    return !this.#hasEffect && this.#unknown === undefined;
  }

  /** Records that a step of the request has taken effect, or may have. */
  recordEffect(): void {
    this.#hasEffect = true;
  }

  /** Records the failure of an attempt or a step. */
  recordFailure(cause: Failure): void {
    if (cause.outcome === "unknown") this.#unknown = cause;
  }

  /** Returns the failure to report for the whole request when it ends because of `cause`. */
  report(cause: Failure): Failure {
    if (cause.outcome === "unknown" || this.isNone) return cause;
    // The code changes too, because the status of a rejection also promises that nothing was
    // applied.
    // Reach: node-outcome-stays-unknown
    return this.#unknown ??
      failure("timeout", "unknown", `the request may be applied in part: ${cause.detail}`);
  }
}
