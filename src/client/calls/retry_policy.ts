// Retry policy: classifies a response as definitive, a redirect, retryable or a permanent error
// (invariants: 503-means-not-applied, outcome-per-call). The error codes are listed in
// `docs/reference/errors.md`.

import { isLineError } from "./edge_line.ts";
import { PontoonError } from "../error.ts";

/** A response whose body has been read. */
export interface CallResponse {
  readonly status: number;
  readonly text: string;
  /** Parsed body. Reading it throws `SyntaxError` if `text` is not JSON. */
  readonly document: unknown;
  /** Applied index that the response reflects, or 0 if it has none. */
  readonly applied: number;
  /** Delay requested by `Retry-After`, or 0 if there is none. */
  readonly retryAfterMs: number;
}

/** Retry decision for a response. */
export type RetryDecision =
  | { readonly kind: "decided" }
  /** Permanent error: do not retry. */
  | { readonly kind: "refused"; readonly error: PontoonError }
  /** Redirect: retry at `leader`. */
  | {
    readonly kind: "elsewhere";
    readonly leader: string;
    readonly epoch: number;
    readonly error: PontoonError;
  }
  | {
    readonly kind: "retry";
    /**
     * Where to retry:
     * - `same`: at this node, after `waitMs`.
     * - `other`: at another node, because this one cannot serve the partition now.
     * - `faulty`: at another node, after an internal error that is likely to repeat.
     */
    readonly where: "same" | "other" | "faulty";
    /** Minimum delay before the retry, before jitter. */
    readonly waitMs: number;
    readonly error: PontoonError;
  };

const DECIDED: RetryDecision = { kind: "decided" };

/** Error codes for which another node may succeed. */
const ELSEWHERE_CODES: ReadonlySet<string> = new Set([
  "no-leader",
  "not-leader",
  "stopping",
  "unavailable",
  "timeout",
]);

/**
 * Returns whether the error is a gateway's report that it has no working node: 502 to 504, or one
 * of Cloudflare's statuses from 520 to 530. Pontoon's own errors always have an `outcome`.
 */
function isGatewayError({ status, problem }: PontoonError): boolean {
  return problem?.outcome === undefined &&
    (status >= 502 && status <= 504 || status >= 520 && status <= 530);
}

/**
 * Returns whether an error is a response that the cluster has not sent: that of a gateway, whatever
 * its status, or that of an edge proxy whose line has failed.
 */
export function isFromElsewhere(error: unknown): boolean {
  const problem = error instanceof PontoonError ? error.problem : undefined;
  return problem !== undefined && problem.outcome === undefined || isLineError(error);
}

/**
 * Returns the problem details of a response, or an empty object if the body is not a JSON object.
 */
function parseProblem(response: CallResponse): Record<string, unknown> {
  try {
    const { document } = response;
    if (typeof document === "object" && document !== null) {
      return document as Record<string, unknown>;
    }
  } catch {
    // The body is not JSON. It may be a proxy's error page.
  }
  return {};
}

/**
 * Converts an error response to a `PontoonError`. `write` is whether the request can have an
 * effect.
 */
export function decodeError(response: CallResponse, write: boolean): PontoonError {
  const problem = parseProblem(response);
  const { status } = response;
  const code = typeof problem.code === "string" ? problem.code : "unexpected-answer";
  const detail = typeof problem.detail === "string" ? problem.detail : response.text.slice(0, 200);
  // A gateway's JSON error may also have a `code`, but Pontoon's errors always have an `outcome`.
  const isForeign = code === "unexpected-answer" || problem.outcome === undefined;
  // A response that is not from Pontoon, or a discarded result, proves nothing about the write.
  const silent = isForeign || code === "idempotency-stale";
  // A session sequence is never reused, so the request that the node remembers may be this write.
  const isRemembered = code === "idempotency-key-reused";
  const unknown = write && (silent || isRemembered || problem.outcome === "unknown");
  return new PontoonError(`${code} (${status}): ${detail}`, {
    code,
    outcome: unknown ? "unknown" : "none",
    retryable: problem.retryable === true || silent && status >= 500,
    status,
    problem,
  });
}

/** Returns whether the response is a 404 for a missing key, as opposed to an unknown route. */
function isAbsence(response: CallResponse): boolean {
  return response.status === 404 && parseProblem(response).code === "not-found";
}

/** Classifies a response. `write` is whether the request can have an effect. */
export function classifyResponse(response: CallResponse, write: boolean): RetryDecision {
  const { status } = response;
  if (status >= 200 && status < 300) return DECIDED;
  if (status === 412 || isAbsence(response)) return DECIDED;
  const error = decodeError(response, write);
  const { code, problem } = error;
  if (status === 421 && typeof problem?.leader === "string") {
    const epoch = typeof problem.epoch === "number" ? problem.epoch : 0;
    return { kind: "elsewhere", leader: problem.leader, epoch, error };
  }
  if (ELSEWHERE_CODES.has(code)) return { kind: "retry", where: "other", waitMs: 0, error };
  if (isGatewayError(error)) {
    return { kind: "retry", where: "other", waitMs: response.retryAfterMs, error };
  }
  if (code === "value-damaged" && !error.retryable) return { kind: "refused", error };
  if (status === 429 || status === 503) {
    return { kind: "retry", where: "same", waitMs: response.retryAfterMs, error };
  }
  if (code === "body-timeout" || code === "body-incomplete") {
    return { kind: "retry", where: "same", waitMs: 0, error };
  }
  if (status >= 500) return { kind: "retry", where: "faulty", waitMs: 0, error };
  return { kind: "refused", error };
}

/** Statuses of a request that is invalid in itself, regardless of the cluster's state. */
const INVALID_REQUEST_STATUSES: ReadonlySet<number> = new Set([400, 405, 413, 414, 415]);
/**
 * Rejections that the idempotency table caches, so that every copy of the write gets the same one.
 */
const CACHED_CODES: ReadonlySet<string> = new Set(["not-a-number", "out-of-range"]);

/** Returns whether a rejection also rules out that an earlier copy of the request was applied. */
export function rejectsEveryCopy({ status, code }: PontoonError): boolean {
  return INVALID_REQUEST_STATUSES.has(status) || CACHED_CODES.has(code);
}
