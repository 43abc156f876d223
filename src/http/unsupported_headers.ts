// Rejects unsupported headers that would change the meaning of a write, because ignoring them could
// lose data. See RFC 9110 §14.5 and §13.1.4, and RFC 9112 §6.1.

import { invalidHeader, RequestError } from "./problem.ts";

/** Headers that ask the server to treat the request as having another method. */
const METHOD_OVERRIDES = ["x-http-method-override", "x-http-method", "x-method-override"] as const;
/** The headers for which a write is rejected. */
export const UNSUPPORTED_HEADERS = [
  ...METHOD_OVERRIDES,
  "content-range",
  "if-unmodified-since",
] as const;
const CONDITIONS = ["if-match", "if-none-match"];

/**
 * Throws `RequestError` if a write has an unsupported header. `contentLength` is the value of
 * `Content-Length`, if any.
 */
export function rejectUnsupportedHeaders(
  headers: Headers,
  method: string,
  contentLength: string | null,
): void {
  if (headers.has("content-range")) {
    throw invalidHeader(
      "Content-Range",
      headers.get("content-range"),
      "partial writes are not supported; send the complete value",
    );
  }
  rejectOverridingHeaders(headers, method);
  // A body with a Content-Length has no transfer coding.
  if (contentLength !== null) return;
  const coding = headers.get("transfer-encoding");
  if (coding === null || coding.trim().toLowerCase() === "chunked") return;
  throw new RequestError(
    "unsupported-media-type",
    `Transfer-Encoding: ${coding}: not supported; send the body unencoded`,
  );
}

/** Throws `RequestError` for unsupported headers that concern even a request without a value. */
export function rejectOverridingHeaders(headers: Headers, method: string): void {
  if (headers.has("if-unmodified-since")) {
    throw new RequestError(
      "invalid-condition",
      "If-Unmodified-Since: keys have revisions, not dates; send the ETag in If-Match",
    );
  }
  for (const name of METHOD_OVERRIDES) {
    const value = headers.has(name) ? headers.get(name)! : method;
    if (value.trim().toUpperCase() === method) continue;
    throw invalidHeader(
      name,
      value,
      `method overrides are not supported; send the request as ${value}`,
    );
  }
}

/**
 * Throws `RequestError` for conditional headers, on routes that take conditions in the body or not
 * at all.
 */
export function rejectConditionalHeaders(headers: Headers): void {
  for (const name of CONDITIONS) {
    if (!headers.has(name)) continue;
    throw new RequestError(
      "invalid-condition",
      `${name}: not supported on this route; use "if" in a transaction or "ifRevision" in a batch`,
    );
  }
}
