// Renders the results of single-key reads and writes as HTTP responses, including the errors of
// writes that were rejected when they were applied.

import { toPublicType } from "../../base/content_type.ts";
import { TXN_RANGE_KEYS_MAX } from "../../base/limits.ts";
import type { ReadResponse, WriteResponse } from "../../node/service.ts";
import {
  compressedBytes,
  formatTableFull,
  isCollectionMarker,
  plainValue,
} from "../../store/mod.ts";
import type { Applied, OperationError, TxnOperationResult } from "../../store/types.ts";
import { problem, type RequestProblemCode } from "../problem.ts";
import {
  BYTES_TYPE,
  keyMember,
  keyText,
  recordJson,
  TEXT_TYPE,
  valueBody,
} from "../value_format.ts";

/**
 * Shared init for JSON responses. Append further headers to the `Response`: passing them to the
 * constructor makes Deno create a native object with a finalizer, which costs 4.3 µs instead of 2.7
 * µs.
 */
export const JSON_INIT: ResponseInit = { headers: { "content-type": "application/json" } };
const CREATED_INIT: ResponseInit = { ...JSON_INIT, status: 201 };

/**
 * CSP for raw values. Stored HTML must not run in this origin, where it could call the admin
 * routes.
 */
const RAW_POLICY = "sandbox; default-src 'none'";

/**
 * Representation of a read: a JSON record, the raw bytes, or the raw bytes left zstd-compressed if
 * they are stored that way.
 */
export type ReadForm = "json" | "bytes" | "zstd";

/**
 * Returns the ETag of a read: the plain revision for raw bytes, and a distinct tag for each other
 * representation (RFC 9110 §8.8.3). `mark` is empty while some node understands only plain
 * revisions.
 */
export function readTag(revision: number, form: ReadForm, mark: string): string {
  return form === "bytes" || mark === "" ? `"${revision}"` : `"${revision}.${form}${mark}"`;
}

/**
 * Renders a read, except for `Pontoon-Applied`. `verdict` is the result of the conditional headers,
 * and `next` is the cursor of the next page in a paginated read.
 */
export function renderRead(
  result: ReadResponse,
  verdict: "send" | "unmodified" | "failed",
  form: ReadForm,
  tag: string,
  next?: string | null,
): Response {
  const { record, partition } = result;
  const value = record?.value ?? "";
  let response: Response;
  if (verdict === "failed") response = conditionFailed(record?.revision ?? 0);
  else if (record === undefined) response = problem("not-found", "There is no such key");
  else if (isCollectionMarker(value)) {
    response = problem(
      "long-value",
      "The value is a large collection: read it in pages with limit=",
    );
  } else {
    if (verdict === "unmodified") response = new Response(null, { status: 304 });
    else if (form !== "json") {
      const coded = form === "zstd" && typeof value !== "string";
      response = new Response(coded ? compressedBytes(value) : valueBody(plainValue(value)));
      const { headers } = response;
      if (coded) headers.append("content-encoding", "zstd");
      const contentType = toPublicType(record.contentType);
      headers.set("content-type", contentType);
      headers.append("x-content-type-options", "nosniff");
      // Browsers never execute plain text or untyped bytes.
      if (contentType !== TEXT_TYPE && contentType !== BYTES_TYPE) {
        headers.append("content-security-policy", RAW_POLICY);
      }
    } else {
      const text = recordJson(record, result.timeMs);
      const page = next === undefined
        ? text
        : `${text.slice(0, -1)},"next":${JSON.stringify(next)}}`;
      response = new Response(page, JSON_INIT);
    }
    response.headers.append("etag", tag);
  }
  // A cached response would be an unrequested stale read, or a value from another cluster that
  // previously had this address.
  const { headers } = response;
  headers.append("cache-control", "no-store");
  headers.append("vary", "Accept, Accept-Encoding");
  headers.append("pontoon-partition", String(partition));
  return response;
}

/** Renders the result of a put, delete, touch or increment of `key`. */
export function renderWrite(result: WriteResponse, key: string): Response {
  const { applied, partition } = result;
  const document = writeDocument(applied, key);
  let response: Response;
  if ("code" in document) response = rejectionResponse(document);
  else {
    const { isCreated, text, revision } = document;
    response = new Response(text, isCreated ? CREATED_INIT : JSON_INIT);
    if (revision !== undefined) response.headers.append("etag", `"${revision}"`);
  }
  const { headers } = response;
  headers.append("pontoon-partition", String(partition));
  headers.append("pontoon-applied", String(applied.appliedIndex));
  if (applied.replayed) headers.append("pontoon-replayed", "true");
  return response;
}

/** Response data of a successful single-key write. */
interface WriteDocument {
  readonly isCreated: boolean;
  readonly text: string;
  /** New revision of the key. Absent after a delete. */
  readonly revision?: number;
}

/** Returns the response data of an applied single-key write, or the reason why it was rejected. */
export function writeDocument(applied: Applied, key: string): WriteDocument | WriteRejection {
  const { result } = applied;
  switch (result.kind) {
    case "txn":
      return changeDocument(result.results[0], key);
    case "put":
      return putDocument(result, key);
    case "deleted": {
      const text = `{${keyMember(key)},"deleted":true,"revision":${result.revision}}`;
      return { isCreated: false, text };
    }
    case "touched": {
      const { revision } = result;
      return { isCreated: false, text: `{${keyMember(key)},"revision":${revision}}`, revision };
    }
    default:
      return toWriteRejection(applied);
  }
}

function putDocument(
  { created, revision }: { readonly created: boolean; readonly revision: number },
  key: string,
): WriteDocument {
  const text = `{${keyMember(key)},"revision":${revision},"created":${created}}`;
  return { isCreated: created, text, revision };
}

/**
 * Converts the result of a write that ran as a transaction. A `get` result comes from the else
 * branch and means that the condition failed.
 */
function changeDocument(result: TxnOperationResult, key: string): WriteDocument | WriteRejection {
  if (result.kind === "get") return conditionRejection(result.revision);
  if (result.kind === "put") return putDocument(result, key);
  if (result.kind !== "number") {
    throw new Error(`Unexpected result of an increment: "${result.kind}"`);
  }
  const { value, revision } = result;
  const text = `{${keyMember(key)},"value":"${value}","revision":${revision}}`;
  return { isCreated: false, text, revision };
}

/** Problem details for a write that was rejected when it was applied. */
export interface WriteRejection {
  readonly code: RequestProblemCode | "idempotency-table-full";
  readonly detail: string;
  readonly members?: Readonly<Record<string, unknown>>;
  readonly retryAfterSeconds?: number;
}

const OPERATION_FAILURES: Readonly<Record<OperationError, string>> = {
  "not-a-number": "The value is not a 64-bit decimal integer",
  "wrong-type": "The value has the wrong type",
  "out-of-range": "The new value would be out of range",
  "value-too-large": "The new value would be too large",
  "long-value": "The value is a large collection, which can be read and changed only by item",
  "no-such-items": "The items do not exist, or the value has the wrong type",
  "no-lease":
    "The lease has expired, has another leaseKey, or does not exist in the partition of the key's hash tag",
  "too-many-leases": "The partition has reached its limit of leases or leased keys",
  "key-exists": "The stamped key already exists",
};

const REJECTIONS = {
  "not-found": "There is no such key",
  "long-value": `${OPERATION_FAILURES["long-value"]}; nothing was applied`,
  "range-too-large":
    `The ranges contain more than ${TXN_RANGE_KEYS_MAX} keys of one partition, which only DELETE /keys can delete; nothing was applied`,
  "txn-too-large":
    "The transaction would read, write or return too many bytes or keys; nothing was applied",
  "idempotency-stale": "The session has already acknowledged this sequence number",
};

/** `key` is the common key of two transactions. */
function describeReuse(key: string | undefined): string {
  const cause = key === undefined
    ? "The idempotency key or sequence number was already used for a different request"
    : `Another transaction with this idempotency key has already written ${keyText(key)}`;
  return `${cause}. Unless this request repeats that one, give each transaction or write its own ` +
    "name, such as order-17/reserve and order-17/pay";
}

/**
 * Converts a rejected write's result to problem details. Throws if the result is not a rejection.
 */
export function toWriteRejection({ result }: Applied): WriteRejection {
  switch (result.kind) {
    case "not-found":
    case "long-value":
    case "range-too-large":
    case "txn-too-large":
    case "idempotency-stale":
      return { code: result.kind, detail: REJECTIONS[result.kind] };
    case "idempotency-key-reused":
      return { code: result.kind, detail: describeReuse(result.key) };
    case "condition-failed":
      return conditionRejection(result.revision);
    case "txn-failed":
      return {
        code: result.error,
        detail: `${OPERATION_FAILURES[result.error]}; nothing was applied`,
        members: { operation: result.operation },
      };
    case "idempotency-table-full":
      return {
        code: result.kind,
        detail: `${formatTableFull(result)}; nothing was applied`,
        retryAfterSeconds: Math.max(1, Math.ceil((result.waitMs ?? 0) / 1000)),
      };
    default:
      throw new Error(`Unexpected result of a write: "${result.kind}"`);
  }
}

/** Describes a failed condition. `revision` is the key's current revision, or 0 if it is absent. */
function conditionRejection(revision: number): WriteRejection {
  const detail = revision === 0 ? "There is no such key" : `The key is at revision ${revision}`;
  return { code: "condition-failed", detail, members: { revision } };
}

export function conditionFailed(revision: number): Response {
  return rejectionResponse(conditionRejection(revision));
}

function rejectionResponse({ code, detail, members, retryAfterSeconds }: WriteRejection): Response {
  return problem(code, detail, { members, retryAfterSeconds });
}

/** Renders a write that was rejected when it was applied. Throws on any other result. */
export function writeErrorResponse(applied: Applied): Response {
  return rejectionResponse(toWriteRejection(applied));
}
