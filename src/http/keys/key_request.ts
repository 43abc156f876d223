// Request parsing shared by `/key` and the fast path of `POST /calls`. Both paths must derive the
// same command and fingerprint from a request, because a retry may take the other path.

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
/** Query parameters of the methods other than GET and PUT. */
export const KEY_PARAMETERS = ["key64"];

interface Target {
  /** The key, with one character per byte. */
  readonly key: string;
  /** Path and query as received. */
  readonly pathAndQuery: string;
  readonly parameters: ReadonlyMap<string, string>;
}

/** Parses the key and the `allowed` query parameters. Throws `RequestError`. */
export function parseTarget(path: string, query: string, allowed: readonly string[]): Target {
  const parameters = query === "" ? NO_PARAMETERS : parseQuery(query, allowed);
  const pathAndQuery = query === "" ? path : `${path}?${query}`;
  const key64 = parameters.get("key64");
  if (path.length > PREFIX.length) {
    if (key64 !== undefined) {
      throw new RequestError("invalid-key", "The key is given both in the path and as key64");
    }
    return { key: keyFromSegment(path.slice(PREFIX.length)), pathAndQuery, parameters };
  }
  if (key64 === undefined) throw new RequestError("invalid-key", "The key is empty");
  return { key: keyFromBase64Url(key64), pathAndQuery, parameters };
}

/** Returns the parts of a condition that belong to the request fingerprint. */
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
