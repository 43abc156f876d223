// Tracks the outcome of a call that takes several attempts or steps. The outcome starts as `none`
// and can only move to `unknown`, so a later rejection cannot hide an earlier effect (invariant:
// outcome-per-call).

import { type Outcome, PontoonError } from "./error.ts";

export class CallOutcome {
  #value: Outcome = "none";

  get value(): Outcome {
    return this.#value;
  }

  /** Records that an attempt or a step of the call has taken effect, or may have. */
  recordEffect(): void {
    this.#value = "unknown";
  }

  /** Returns the error to throw for the whole call when it ends because of `error`. */
  report<E>(error: E): E | PontoonError {
    const isUnderstated = this.#value === "unknown" && error instanceof PontoonError &&
      error.outcome === "none";
    // Reach: sdk-outcome-stays-unknown
    if (!isUnderstated) return error;
    const { message, code, retryable, status, problem, cause } = error;
    return new PontoonError(message, {
      code,
      outcome: "unknown",
      retryable,
      status,
      problem,
      cause,
    });
  }
}
