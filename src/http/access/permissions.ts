// Derives the roles and key ranges that a request needs from its path, query or JSON body. Keys are
// parsed with the same functions as in the handlers, so the check and the handler see the same key.

import {
  allowsKey,
  allowsRange,
  allowsRead,
  type KeyRights,
  type Principal,
  type Role,
  widenForRead,
} from "../../auth/mod.ts";
import { isAscii, latin1FromBytes, prefixEnd, utf8Bytes } from "../../base/bytes.ts";
import { coordinationPrefix } from "../../base/lock_keys.ts";
import { decodeBase64Url } from "../../base/base64url.ts";
import { parseDatabaseTag } from "../../kv_connect/mod.ts";
import { keyFromBase64Url, keyFromSegment, parseQuery } from "../request_key.ts";
import { bytesParameter } from "../key_range.ts";
import { KEY_PATH, type KeySource, type Route } from "../route.ts";

/** Parameters that bound a scan or a watch. */
const RANGE_PARAMETERS = ["prefix", "prefix64", "start", "start64", "end", "end64", "key", "key64"];

/** Reasons for which a request is rejected before it reaches its route. */
export const ACCESS_DENIALS = ["misdirected", "unauthorized", "forbidden", "rate-limited"] as const;
export type AccessDenial = typeof ACCESS_DENIALS[number];

/** Roles required by each kind of route. */
export const REQUIRED_ROLES: Readonly<Record<Route["role"], readonly Role[]>> = {
  open: [],
  any: [],
  read: ["read"],
  write: ["write"],
  admin: ["admin"],
  both: ["write", "read"],
  document: [],
};

/** Reports whether the principal has `role` and may use it on `key`. */
export function mayTouch(principal: Principal, role: Role, key: string): boolean {
  return principal.roles.has(role) && (role === "read" ? allowsRead : allowsKey)(principal, key);
}

/**
 * Reports whether the keys in a request's path and query lie within `prefixes`. Keys in the body
 * are checked later. Also returns true for some malformed requests, which the handler then rejects
 * with a more precise error. Throws `RequestError`.
 */
export function isRequestWithin(
  prefixes: readonly string[],
  { keys, path: template }: Pick<Route, "keys" | "path">,
  path: string,
  query: string,
): boolean {
  switch (keys) {
    case "path":
      return allowsKey({ prefixes }, parseRequestKey(path, template.slice(KEY_PATH.length), query));
    case "range":
      return isQueryWithin(query, prefixes);
    case "partition":
      return false; // requires access to all keys
    case "database": {
      const tag = parseDatabaseTag(path);
      return tag === undefined || allowsKey({ prefixes }, tag);
    }
    default:
      return true;
  }
}

function isQueryWithin(query: string, prefixes: readonly string[]): boolean {
  const range = new Map<string, string>();
  for (const part of query.split("&")) {
    const name = part.slice(0, part.indexOf("="));
    if (!RANGE_PARAMETERS.includes(name)) continue;
    for (const [, value] of parseQuery(part, RANGE_PARAMETERS)) range.set(name, value);
  }
  const bound = (name: string) => bytesParameter(range, name);
  const prefix = bound("key") ?? bound("prefix");
  if (prefix !== undefined) return allowsKey({ prefixes }, prefix);
  return allowsRange({ prefixes }, bound("start") ?? "", bound("end"));
}

/** Extracts the key from a request. `suffix` is the part of the route's path after the key. */
function parseRequestKey(path: string, suffix: string, query: string): string {
  const named = path.slice(0, path.length - suffix.length);
  const start = KEY_PATH.indexOf("{");
  if (named.length > start) return keyFromSegment(named.slice(start));
  const key64 = query.split("&").find((part) => part.startsWith("key64="));
  return key64 === undefined ? "" : keyFromBase64Url(key64.slice("key64=".length));
}

/** Permissions required by a JSON request body, such as a transaction or a batch. */
export interface RequiredPermissions {
  readonly roles: ReadonlySet<Role>;
  /**
   * Reports whether `rights` allow every key and range in the body. A read-only prefix allows
   * `get`, comparisons other than those of leases, and `reserve`, which skips its keys.
   */
  isWithin(rights: KeyRights): boolean;
}

/**
 * Computes the permissions that an unvalidated JSON body requires. `keys` selects how the body
 * names its keys. The check fails closed: an unparsable operation counts as outside all prefixes,
 * and as both a read and a write.
 */
export function requiredPermissions(document: unknown, keys: KeySource): RequiredPermissions {
  if (keys !== "operations") {
    const { name, leave } = (document ?? {}) as Readonly<Record<string, unknown>>;
    const isNamed = typeof name === "string" && name !== "" && name.isWellFormed();
    return {
      // The route table lists the other roles. Leaving a wait queue is a write.
      roles: new Set<Role>(leave === true ? ["write"] : []),
      isWithin: (rights) => isNamed && allowsKey(rights, coordinationPrefix(keys, name)),
    };
  }
  const roles = new Set<Role>();
  const read: (Range | undefined)[] = [];
  const written: (Range | undefined)[] = [];
  const lists = typeof document === "object" && document !== null ? Object.entries(document) : [];
  for (const [name, list] of lists) {
    if (WITHOUT_KEYS.has(name)) continue;
    for (const item of Array.isArray(list) ? list : [list]) {
      const operation = getOperationName(item);
      const isRead = name === "if" || operation === "get";
      roles.add(isRead ? "read" : "write");
      // A write that returns a value, or information about a value, also needs `read`.
      if (!isRead && (!BLIND_WRITES.has(operation) || asksForPrevious(item))) roles.add("read");
      const isLease = typeof item === "object" && item !== null && "lease" in item;
      const mayBeReadOnly = isRead && !isLease || name === "reserve";
      (mayBeReadOnly ? read : written).push(parseOperationRange(item));
      if (operation === "move") {
        written.push(parseOperationRange({ key: item.from, key64: item.from64 }));
      }
    }
  }
  if (read.length + written.length === 0) roles.add("read");
  return {
    roles,
    isWithin: (rights) => allowsAll(rights, written) && allowsAll(widenForRead(rights), read),
  };
}

/** The start and the end of a range. An undefined end means no bound. */
type Range = [string, string | undefined];

function allowsAll(rights: KeyRights, ranges: readonly (Range | undefined)[]): boolean {
  return ranges.every((range) => range !== undefined && allowsRange(rights, ...range));
}

/** The members of a transaction that name no key. */
const WITHOUT_KEYS: ReadonlySet<string> = new Set(
  ["onFailure", "since", "unlogged", "snapshot", "reservation", "release"],
);
const BLIND_WRITES: ReadonlySet<unknown> = new Set(["put", "delete", "deleteRange", "touch"]);

function asksForPrevious(item: unknown): boolean {
  return typeof item === "object" && item !== null && "previous" in item && item.previous !== false;
}

function getOperationName(item: unknown): unknown {
  return typeof item === "object" && item !== null && "op" in item ? item.op : undefined;
}

function parseOperationRange(item: unknown): Range | undefined {
  if (typeof item !== "object" || item === null) return undefined;
  const fields = item as Record<string, unknown>;
  const bound = (name: string): string | undefined => {
    const text = fields[name];
    if (typeof text === "string") return isAscii(text) ? text : latin1FromBytes(utf8Bytes(text));
    const text64 = fields[`${name}64`];
    return typeof text64 === "string" ? decodeBase64Url(text64) : undefined;
  };
  const key = bound("key");
  if (key !== undefined) return [key, `${key}\0`];
  const prefix = bound("prefix");
  if (prefix !== undefined) return [prefix, prefixEnd(prefix)];
  const start = bound("start");
  const end = bound("end");
  return start === undefined || end === undefined ? undefined : [start, end];
}
