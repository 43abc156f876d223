// Parsing and result types for a single call in a `POST /calls` batch (see `calls_route.ts`). A
// call means the same as a separate HTTP request with the same method, target, headers and body.

import { isJson } from "../../base/content_type.ts";
import { bytesFromLatin1 } from "../../base/bytes.ts";
import { REQUEST_TIMEOUT_MS_MAX } from "../../base/limits.ts";
import type { RequestClient } from "../../node/api/response_budget.ts";
import {
  type AnyProblemCode,
  problemDocument,
  type ProblemExtras,
  PROBLEMS,
  RequestError,
} from "../problem.ts";
import { RequestHeaders } from "../request_headers.ts";
import type { RouteHost } from "../route.ts";
import type { CallGate } from "../route_context.ts";

/** Context shared by all calls of one HTTP request. */
export interface CallDeps {
  readonly host: RouteHost;
  readonly gate: CallGate;
  /** The enclosing `POST /calls` request. */
  readonly request: Request;
  readonly client: RequestClient;
}

/** A write's sequence number and acknowledgement in the batch's session. */
interface CallSequence {
  readonly sequence: number;
  readonly acknowledgedThrough: number;
}

export interface Call {
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly timeoutMs: number;
  readonly place: CallSequence | undefined;
  readonly body: string | Uint8Array<ArrayBuffer> | undefined;
  /** Parsed headers, or undefined if the call has none. */
  readonly headers: RequestHeaders | undefined;
  /** The headers as received. */
  readonly headersGiven: Readonly<Record<string, string>> | undefined;
}

export interface CallResult {
  readonly status: number;
  /** Applied log index that the result reflects, or 0 if there is none. */
  readonly applied: number;
  /** Response body, as JSON. */
  readonly text: string;
  /** `Retry-After` value in seconds. */
  readonly retryAfter?: number | undefined;
}

/** The result of a read whose value is long, so that serializing it has to wait for its turn. */
export interface DeferredResult {
  /** Length of the stored value. */
  readonly length: number;
  build(): CallResult;
}

/** Status 0: the response does not fit in a batch, so the client must send a separate request. */
export const NEEDS_SEPARATE_REQUEST: CallResult = { status: 0, applied: 0, text: "null" };

function wrapHeaders(given: Readonly<Record<string, string>>): RequestHeaders {
  return new RequestHeaders({ get: (name) => given[name] ?? null, has: (name) => name in given });
}

function rejectCall(what: string): never {
  throw new RequestError(
    "invalid-body",
    `A call must be [METHOD,TARGET,TIMEOUT_MS,SEQUENCE,ACKNOWLEDGED,BODY,HEADERS]: ${what}`,
  );
}

function isIntegerInRange(value: unknown, min: number, max: number): value is number {
  return Number.isSafeInteger(value) && value as number >= min && value as number <= max;
}

/** Validates and parses one call. Throws `RequestError`. */
export function parseCall(given: unknown): Call {
  if (!Array.isArray(given)) rejectCall("it is not an array");
  const [method, target, timeoutMs, sequence = 0, acknowledgedThrough = 0, body, headers] = given;
  if (typeof method !== "string" || typeof target !== "string" || !target.startsWith("/")) {
    rejectCall("METHOD must be a string, and TARGET a path that starts with /");
  }
  if (!isIntegerInRange(timeoutMs, 1, REQUEST_TIMEOUT_MS_MAX)) {
    rejectCall(`TIMEOUT_MS must be 1 to ${REQUEST_TIMEOUT_MS_MAX}`);
  }
  const sequences = Number.MAX_SAFE_INTEGER;
  if (
    !isIntegerInRange(sequence, 0, sequences) ||
    !isIntegerInRange(acknowledgedThrough, 0, sequences)
  ) {
    rejectCall("SEQUENCE and ACKNOWLEDGED must be non-negative integers, 0 for a read");
  }
  if (headers !== undefined && !isHeaders(headers)) {
    rejectCall("HEADERS must map lower-case names to strings");
  }
  const mark = target.indexOf("?");
  return {
    method,
    path: mark < 0 ? target : target.slice(0, mark),
    query: mark < 0 ? "" : target.slice(mark + 1),
    timeoutMs,
    place: sequence === 0 ? undefined : { sequence, acknowledgedThrough },
    body: parseBody(body),
    headers: headers && wrapHeaders(headers),
    headersGiven: headers,
  };
}

function isHeaders(value: unknown): value is Record<string, string> {
  return typeof value === "object" && value !== null && !Array.isArray(value) &&
    Object.values(value).every((text) => typeof text === "string");
}

function parseBody(body: unknown): Call["body"] {
  if (body === undefined || body === null) return undefined;
  if (typeof body === "string") return body;
  const { base64 } = body as { base64?: unknown };
  try {
    if (typeof base64 === "string") return bytesFromLatin1(atob(base64));
  } catch {
    // Invalid base64 is rejected below.
  }
  rejectCall('BODY must be a string, or bytes as {"base64":…}');
}

export function problemResult(
  code: AnyProblemCode,
  detail: string,
  extras?: ProblemExtras,
  applied = 0,
): CallResult {
  const { status, retryAfter } = PROBLEMS[code];
  const text = JSON.stringify(problemDocument(code, detail, extras));
  return { status, applied, text, retryAfter };
}

/** Converts the response of a separate request to a call's result. */
export async function readResult(response: Response): Promise<CallResult> {
  const { status, headers } = response;
  const type = headers.get("content-type");
  if (type !== null && !isJson(type)) {
    await response.body?.cancel().catch(() => {});
    return NEEDS_SEPARATE_REQUEST;
  }
  const text = await response.text();
  const applied = headers.get("pontoon-applied") ?? headers.get("pontoon-applied-at");
  const retryAfter = headers.get("retry-after");
  return {
    status,
    applied: Number(applied ?? 0),
    text: text === "" ? "null" : text,
    retryAfter: retryAfter === null ? undefined : Number(retryAfter),
  };
}

/** Formats a call's element of `answers` in a response line. */
export function formatAnswer(
  position: number,
  { status, applied, text, retryAfter }: CallResult,
): string {
  // A stored JSON value may contain newlines, which would end the line. Send such a body as a
  // string.
  const response = text.includes("\n")
    ? `null,${retryAfter ?? 0},${JSON.stringify(text)}`
    : retryAfter === undefined
    ? text
    : `${text},${retryAfter}`;
  return `[${position},${status},${applied},${response}]`;
}
