// Builds the requests for single-key reads and writes. Invalid arguments are rejected here, before
// anything is sent.

import type { CallRequest } from "./call.ts";
import { type Key, keyTarget, latin1OfKey, withQuery } from "../encoding/key.ts";
import { consistencyParameters } from "../list.ts";
import { checkedRevision, readEntry, type RecordDocument, ttlText } from "../encoding/records.ts";
import type { Routing } from "./routing.ts";
import type { DeleteOptions, EntryMaybe, JsonOptions, ReadOptions, SetOptions } from "../types.ts";
import { encodeValue, TEXT_HEADERS, TEXT_TYPE } from "../encoding/value.ts";
import type { CallResponse } from "./retry_policy.ts";

/** Builds `GET /key`. Throws `TypeError`. */
export function readRequest(routing: Routing, key: Key, options: ReadOptions): CallRequest {
  const latin1 = latin1OfKey(key);
  return {
    method: "GET",
    route: "/key",
    target: withQuery(keyTarget(latin1), consistencyParameters(options)),
    partition: routing.partitionOf(latin1),
    key: latin1,
    kind: options.consistency === "stale" ? "stale" : "read",
    maySpread: true,
  };
}

export function decodeGetResponse<T>(
  key: Key,
  response: CallResponse,
  options: JsonOptions,
): EntryMaybe<T> {
  if (response.status === 404) return { key, value: null, revision: 0 };
  return readEntry<T>(() => response.text, response.document as RecordDocument, options, key);
}

/** Builds `PUT /key`. Throws `TypeError` or `RangeError`. */
export function setRequest(
  routing: Routing,
  key: Key,
  value: unknown,
  options: SetOptions,
): CallRequest {
  const latin1 = latin1OfKey(key);
  const { body, contentType } = encodeValue(value, options);
  const { ttlMs } = options;
  return {
    method: "PUT",
    route: "/key",
    target: ttlMs === undefined
      ? keyTarget(latin1)
      : withQuery(keyTarget(latin1), [["ttl", ttlText(ttlMs)]]),
    headers: contentType === TEXT_TYPE && options.ifRevision === undefined
      ? TEXT_HEADERS
      : { "content-type": contentType, ...conditionHeaders(options) },
    body,
    partition: routing.partitionOf(latin1),
    key: latin1,
    kind: "session",
  };
}

/** Builds `DELETE /key`. Throws `TypeError` or `RangeError`. */
export function deleteRequest(routing: Routing, key: Key, options: DeleteOptions): CallRequest {
  const latin1 = latin1OfKey(key);
  return {
    method: "DELETE",
    route: "/key",
    target: keyTarget(latin1),
    headers: conditionHeaders(options, 1),
    partition: routing.partitionOf(latin1),
    key: latin1,
    kind: "session",
  };
}

/** Builds a POST to a key's subresource, such as `/ttl`. Throws `TypeError` or `RangeError`. */
export function postRequest(
  routing: Routing,
  key: Key,
  suffix: string,
  body: string,
  options: DeleteOptions,
): CallRequest {
  const latin1 = latin1OfKey(key);
  return {
    method: "POST",
    route: `/key${suffix}`,
    target: keyTarget(latin1, suffix),
    headers: { "content-type": "application/json", ...conditionHeaders(options, 1) },
    body,
    partition: routing.partitionOf(latin1),
    key: latin1,
    kind: "session",
  };
}

/** Returns the conditional headers for `ifRevision`, if it is set. Throws `RangeError`. */
export function conditionHeaders(
  { ifRevision }: Pick<SetOptions, "ifRevision">,
  min = 0,
): Record<string, string> {
  if (ifRevision === undefined) return {};
  const revision = checkedRevision(ifRevision, min);
  return revision === 0 ? { "if-none-match": "*" } : { "if-match": `"${revision}"` };
}
