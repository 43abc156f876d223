// What a request to /key names and asks for, however it came: by itself, or among calls that travel together
// (http/calls). Both ways make the same command of it, and the same identity, so that a retry may take the other one.

import type { Condition, DeleteCommand, PutCommand } from "../../store/types.ts";
import type { RequestIdentity } from "../idempotency.ts";
import { RequestError } from "../problem.ts";
import { keyFromBase64Url, keyFromSegment, parseQuery } from "../request_key.ts";

const PREFIX = "/key/";
const NO_PARAMETERS: ReadonlyMap<string, string> = new Map();
export const PUT_PARAMETERS = ["key64", "ttl"];
export const GET_PARAMETERS = [
  "key64",
  "consistency",
  "maxStaleness",
  "raw",
  "limit",
  "after",
  "snapshot",
  "moment",
];
/** Of all other methods. */
export const KEY_PARAMETERS = ["key64"];

interface Target {
  /** One character per byte. */
  readonly key: string;
  /** Path and query as they came. */
  readonly pathAndQuery: string;
  readonly parameters: ReadonlyMap<string, string>;
}

/** Throws RequestError. */
export function parseTarget(path: string, query: string, allowed: readonly string[]): Target {
  const parameters = query === "" ? NO_PARAMETERS : parseQuery(query, allowed);
  const pathAndQuery = query === "" ? path : `${path}?${query}`;
  const key64 = parameters.get("key64");
  if (path.length > PREFIX.length) {
    if (key64 !== undefined) {
      throw new RequestError("invalid-key", "The key is given in the path and as key64");
    }
    return { key: keyFromSegment(path.slice(PREFIX.length)), pathAndQuery, parameters };
  }
  if (key64 === undefined) throw new RequestError("invalid-key", "The key is empty");
  return { key: keyFromBase64Url(key64), pathAndQuery, parameters };
}

/** What of a condition belongs to a request's identity. */
export function conditionDetails(
  condition: Condition | undefined,
): (string | number | undefined)[] {
  return condition === undefined
    ? []
    : [condition.kind, condition.kind === "revision" ? condition.revision : undefined];
}

export function putIdentity({ key, condition, ttlMs, contentType }: PutCommand): RequestIdentity {
  const details = [ttlMs, ...conditionDetails(condition)];
  return { method: "PUT", route: "/key", key, details, contentType };
}

export function deleteIdentity({ key, condition }: DeleteCommand): RequestIdentity {
  const details = conditionDetails(condition);
  return { method: "DELETE", route: "/key", key, details, contentType: "" };
}
