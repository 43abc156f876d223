// Fast path for single-key GET, PUT and DELETE calls in a `POST /calls` batch. It behaves like
// `KeyRoutes`, but creates no `Request` and `Response`, which would cost more than the operation.
//
// Measured gain with 64 SDK calls in flight: 2.5 times the gets and 1.2 times the puts.

import { Slab } from "../../base/codec.ts";
import {
  FAST_PATH_IMMEDIATE_SIZE_BYTES_MAX,
  FAST_PATH_VALUE_SIZE_BYTES_MAX,
} from "../../base/limits.ts";
import type { ResponseBudget } from "../../node/api/response_budget.ts";
import type { Operation } from "../../node/metrics.ts";
import type {
  Failure,
  NodeService,
  ReadResponse,
  RequestOptions,
  WriteResponse,
} from "../../node/service.ts";
import type { DeleteCommand, Idempotency, Key, PutCommand } from "../../store/types.ts";
import { clusterIdSuffix } from "../cluster_id_suffix.ts";
import { quickFingerprint } from "../idempotency.ts";
import { writeDocument } from "../keys/key_responses.ts";
import {
  deleteIdentity,
  GET_PARAMETERS,
  KEY_PARAMETERS,
  parseTarget,
  PUT_PARAMETERS,
  putIdentity,
} from "../keys/key_request.ts";
import { parseTtlMs } from "../keys/ttl.ts";
import { failureExtras } from "../problem.ts";
import { writeCondition } from "../request_headers.ts";
import type { CallGate } from "../route_context.ts";
import { parseConsistency } from "../staleness.ts";
import { recordJson, storedContentType, TEXT_TYPE } from "../value_format.ts";
import {
  type Call,
  type CallDeps,
  type CallResult,
  type DeferredResult,
  NEEDS_SEPARATE_REQUEST,
  problemResult,
} from "./call.ts";

/** Headers that the fast path supports. A call with any other header takes the general path. */
const READ_HEADERS: ReadonlySet<string> = new Set(["pontoon-min-applied"]);
const WRITE_HEADERS: ReadonlySet<string> = new Set(["content-type", "if-match", "if-none-match"]);
const NO_BYTES = new Uint8Array();
const slab = new Slab();

/** A single-key call in flight. */
export interface KeyCall {
  readonly key: Key;
  /** Operation label for the request metrics. */
  readonly operation: Operation;
  /** The call's result. Rejects only on an internal error. */
  readonly response: Promise<CallResult | DeferredResult>;
}

/**
 * Starts a call on the fast path, or returns undefined if it needs the general path. `sessionId` is
 * empty if the batch has no session. Throws `RequestError`.
 */
export function beginKeyCall(
  { host, gate, client }: CallDeps,
  sessionId: string,
  call: Call,
  forward: RequestOptions["forward"],
  permit?: RequestOptions["permit"],
): KeyCall | undefined {
  const { service, digest } = host;
  const { method, place, headersGiven } = call;
  const heeded = method === "GET" ? READ_HEADERS : WRITE_HEADERS;
  for (const name in headersGiven) if (!heeded.has(name)) return undefined;
  const timeoutMs = Math.max(1, call.timeoutMs - Math.floor(permit?.waitedMs ?? 0));
  const options = { forward, timeoutMs, client, permit };
  if (method === "GET") return beginGet(host, gate, call, options);
  if (place === undefined || sessionId === "") return undefined;
  const command = method === "PUT"
    ? parsePut(service, call)
    : method === "DELETE" && call.body === undefined
    ? parseDelete(service, call)
    : undefined;
  if (command === undefined || !gate.isFree("write", command.key)) return undefined;
  const { key, kind } = command;
  const fingerprint = kind === "put"
    ? quickFingerprint(digest, putIdentity(command), command.value)
    : quickFingerprint(digest, deleteIdentity(command), NO_BYTES);
  const idempotency: Idempotency = { kind: "session", sessionId, ...place, fingerprint };
  const response = service.write(command, idempotency, options).then((written) =>
    toWriteResult(written, key)
  );
  return { key, operation: kind, response };
}

function beginGet(
  { service, measureValue, responseBudget }: CallDeps["host"],
  gate: CallGate,
  { path, query, headers }: Call,
  options: RequestOptions,
): KeyCall | undefined {
  const { key, parameters } = parseTarget(path, query, GET_PARAMETERS);
  const isPlain = query === "" ||
    !["raw", "limit", "after", "snapshot", "moment"].some((name) => parameters.has(name));
  if (!isPlain || !gate.isFree("read", key)) return undefined;
  const bounds = parseConsistency(parameters, headers?.minApplied);
  // A value for which there is no room would be copied only to be dropped.
  const mayFit = responseBudget.hasRoomFor(FAST_PATH_VALUE_SIZE_BYTES_MAX) ||
    responseBudget.hasRoomFor(measureValue?.(key) ?? 0);
  if (!mayFit) return { key, operation: "get", response: Promise.resolve(NEEDS_SEPARATE_REQUEST) };
  const response = bounds === undefined
    ? service.read(key, options)
    : service.readStale(key, bounds, options);
  return {
    key,
    operation: "get",
    response: response.then((found) => toReadResult(found, responseBudget)),
  };
}

function parseDelete(service: NodeService, { path, query, headers }: Call): DeleteCommand {
  const { key } = parseTarget(path, query, KEY_PARAMETERS);
  const condition = headers && writeCondition(headers, false, clusterIdSuffix(service));
  return { kind: "delete", key, condition };
}

function parsePut(
  service: NodeService,
  { path, query, headers, body = "" }: Call,
): PutCommand & { readonly value: Uint8Array } | undefined {
  const { key, parameters } = parseTarget(path, query, PUT_PARAMETERS);
  const condition = headers && writeCondition(headers, true, clusterIdSuffix(service));
  const ttlMs = parseTtlMs(parameters.get("ttl"));
  const value = typeof body === "string" ? slab.utf8(body) : body;
  if (value.length > service.valueSizeBytesMax) return undefined;
  // A string body is always valid UTF-8, so the content type needs no detection.
  const contentType = headers === undefined && typeof body === "string"
    ? TEXT_TYPE
    : storedContentType(headers?.contentType ?? null, value);
  return { kind: "put", key, value, contentType, condition, ttlMs };
}

function toReadResult(
  response: ReadResponse | Failure,
  budget: ResponseBudget,
): CallResult | DeferredResult {
  if (!response.ok) return toFailureResult(response);
  const { record, appliedIndex, timeMs } = response;
  if (record === undefined) {
    return problemResult("not-found", "There is no such key", undefined, appliedIndex);
  }
  const { value } = record;
  // Compressed values count as large.
  if (typeof value !== "string" || value.length > FAST_PATH_VALUE_SIZE_BYTES_MAX) {
    return NEEDS_SEPARATE_REQUEST;
  }
  // Only a separate request can wait for memory without blocking the other calls.
  if (!budget.hasRoomFor(value.length)) return NEEDS_SEPARATE_REQUEST;
  const build = () => ({ status: 200, applied: appliedIndex, text: recordJson(record, timeMs) });
  return value.length > FAST_PATH_IMMEDIATE_SIZE_BYTES_MAX
    ? { length: value.length, build }
    : build();
}

function toWriteResult(response: WriteResponse | Failure, key: string): CallResult {
  if (!response.ok) return toFailureResult(response);
  const { applied } = response;
  const { appliedIndex } = applied;
  const document = writeDocument(applied, key);
  if ("code" in document) {
    const { code, detail, members } = document;
    return problemResult(code, detail, { members }, appliedIndex);
  }
  return { status: document.isCreated ? 201 : 200, applied: appliedIndex, text: document.text };
}

function toFailureResult(failure: Failure): CallResult {
  return problemResult(failure.code, failure.detail, failureExtras(failure));
}
