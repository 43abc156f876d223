// How a call ends without a decided answer, and how long it may try to get one.

import type { Call } from "./call.ts";
import { PontoonError } from "../error.ts";

/** Far below the time that a session's outcomes are remembered (RULES 16): no retry comes after it. */
export const TIMEOUT_MS_MAX = 240_000;
/** How much longer than the node we wait: its own verdict says more than our silence. */
export const GRACE_MS = 150;

/** Throws RangeError for what is no time of a call. */
export function checkedTimeoutMs(timeoutMs: number): number {
  if (timeoutMs >= 1 && timeoutMs <= TIMEOUT_MS_MAX) return timeoutMs;
  throw new RangeError(`timeoutMs takes 1 to ${TIMEOUT_MS_MAX}: got ${timeoutMs}`);
}

/**
 * Whether no further attempt should begin. One that has no time left for the node's verdict would turn a refusal, by
 * which nothing was done, into an unknown outcome.
 */
export function isTooLate({ startedMs, deadlineMs, nowMs, lastError, outcome }: Call): boolean {
  const leftMs = deadlineMs - nowMs;
  const wasRefused = lastError instanceof PontoonError && lastError.code !== "not-leader";
  if (outcome.value === "unknown" || !wasRefused) return leftMs < 1;
  return leftMs < Math.min(2 * GRACE_MS, (deadlineMs - startedMs) / 4);
}

/** An error that covers all attempts of the call (RULES 14). */
export function failed(call: Call, code: string, message: string, cause?: unknown): PontoonError {
  return new PontoonError(message, {
    code,
    outcome: call.outcome.value,
    retryable: true,
    cause: cause ?? call.lastError,
  });
}

/** The deadline has passed, or the caller does not want the answer any more. */
export function givenUp(call: Call): PontoonError {
  const { attempts, lastError, signal } = call;
  if (signal?.aborted) {
    return failed(call, "aborted", "the caller's signal aborted the call", signal.reason);
  }
  const words = attempts === 0
    ? "it waited its turn all the time and was never sent"
    : `${attempts === 1 ? "1 attempt" : `${attempts} attempts`}, the last: ${
      lastError instanceof Error ? lastError.message : lastError
    }`;
  return failed(call, "deadline", `No decided answer before the deadline: ${words}`);
}

export function closedError(): PontoonError {
  return new PontoonError("The client is closed", {
    code: "closed",
    outcome: "none",
    retryable: false,
  });
}
