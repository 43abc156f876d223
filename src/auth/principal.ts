// The identity behind a bearer token, and what its roles and key prefixes allow. All three protocol
// frontends use these definitions.

import { bytesFromLatin1, prefixEnd, utf8TextOrUndefined } from "../base/bytes.ts";
import { isLibraryKey } from "../base/library_keys.ts";
import { namedObjectPrefixes } from "../base/lock_keys.ts";
import type { Key } from "../store/types.ts";

/** The roles that a token can have. No role includes another: `write` does not include `read`. */
export const ROLES = ["read", "write", "admin"] as const;
export type Role = typeof ROLES[number];

/** The owner of a bearer token, as one version of the token file describes it. */
export interface Principal {
  /** The name in the token file, which is unique there and survives a rotated secret. */
  readonly name: string;
  /**
   * The name under which its idempotency keys, sessions and leases are stored. Defaults to `name`.
   */
  readonly owner?: string | undefined;
  readonly roles: ReadonlySet<Role>;
  /**
   * The prefixes of the keys that it may use with all of its roles, one character per byte;
   * undefined means all keys.
   */
  readonly prefixes: readonly string[] | undefined;
  /**
   * The prefixes of further keys, which it may only read. They count only where a caller asks for
   * them, so a caller that forgets them denies a read and never allows a write.
   */
  readonly readPrefixes?: readonly string[] | undefined;
  /** The average request rate; undefined means no limit. */
  readonly requestsPerSecond: number | undefined;
  /** The number of concurrent requests; undefined means no limit. */
  readonly concurrency: number | undefined;
}

/** The members of a principal that say which keys it may use. */
export type KeyRights = Pick<Principal, "prefixes" | "readPrefixes">;

/** Reports whether the principal's prefixes include `key`, and so every key that starts with it. */
export function allowsKey({ prefixes }: Pick<Principal, "prefixes">, key: Key): boolean {
  return prefixes === undefined || prefixes.some((prefix) => key.startsWith(prefix));
}

/** Reports whether the principal's prefixes or its read-only prefixes include `key`. */
export function allowsRead(principal: KeyRights, key: Key): boolean {
  return allowsKey(principal, key) ||
    principal.readPrefixes?.some((prefix) => key.startsWith(prefix)) === true;
}

/** Returns the prefixes that count for a read. Without a principal, all keys count. */
export function widenForRead(principal: KeyRights | undefined): Pick<Principal, "prefixes"> {
  const { prefixes, readPrefixes } = principal ?? {};
  return { prefixes: readPrefixes === undefined ? prefixes : prefixes?.concat(readPrefixes) };
}

/** The roles that change function libraries. Their code sees whatever its callers may read. */
export const LIBRARY_ROLES: readonly Role[] = ["read", "write"];

/**
 * Returns the prefixes that count for a change at `key`. Redis functions run with their callers'
 * rights, so a prefix such as `r` does not include their libraries by accident (invariant:
 * libraries-by-owner).
 */
export function narrowForChange(
  principal: Pick<Principal, "prefixes">,
  key: Key,
): Pick<Principal, "prefixes"> {
  if (!isLibraryKey(key)) return principal;
  const isMeant = (prefix: string) => prefix === "" || isLibraryKey(prefix);
  return { prefixes: principal.prefixes?.filter(isMeant) };
}

/** Reports whether the principal's prefixes let it change `key`. */
export function allowsChange(principal: Pick<Principal, "prefixes">, key: Key): boolean {
  return allowsKey(narrowForChange(principal, key), key);
}

/**
 * Reports whether the principal's prefixes include all of [start, end). If the range is empty or
 * inverted, both bounds must lie within one prefix. An undefined `end` means no bound.
 */
export function allowsRange(
  { prefixes }: Pick<Principal, "prefixes">,
  start: Key,
  end: Key | undefined,
): boolean {
  return prefixes === undefined || prefixes.some((prefix) => {
    const limit = prefixEnd(prefix);
    const isInside = (bound: Key) => bound >= prefix && (limit === undefined || bound <= limit);
    return isInside(start) && (end === undefined ? limit === undefined : isInside(end));
  }) ||
    allowedParts({ prefixes }, { start, end }).some((part) =>
      part.start === start && part.end === end
    );
}

/** A half-open range of keys. An undefined `end` means no bound. */
interface Range {
  readonly start: Key;
  readonly end: Key | undefined;
}

/**
 * Returns the parts of `range` that the principal may use, in order; no two of them are adjacent.
 */
export function allowedParts(
  principal: Pick<Principal, "prefixes"> | undefined,
  range: Range,
): Range[] {
  const parts: Range[] = [];
  for (const prefix of principal?.prefixes?.toSorted() ?? [""]) {
    const limit = prefixEnd(prefix);
    const start = prefix > range.start ? prefix : range.start;
    const end = limit === undefined || (range.end !== undefined && range.end < limit)
      ? range.end
      : limit;
    if (end !== undefined && end <= start) continue;
    const last = parts.at(-1);
    if (last === undefined || (last.end !== undefined && last.end < start)) {
      parts.push({ start, end });
    } else if (last.end !== undefined && (end === undefined || end > last.end)) {
      parts[parts.length - 1] = { start: last.start, end };
    }
  }
  return parts;
}

/** Returns the first of the `needed` roles that the principal lacks. */
export function missingRole(principal: Principal, needed: Iterable<Role>): Role | undefined {
  for (const role of needed) if (!principal.roles.has(role)) return role;
  return undefined;
}

/** Reports whether `current` has every role and every key that `earlier` had. */
export function covers(current: Principal | undefined, earlier: Principal): boolean {
  if (current === earlier) return true;
  if (current === undefined || missingRole(current, earlier.roles) !== undefined) return false;
  return (earlier.prefixes ?? [""]).every((prefix) => allowsChange(current, prefix)) &&
    (earlier.readPrefixes ?? []).every((prefix) => allowsRead(current, prefix));
}

/** Number of prefixes of each kind that an error names. */
const NAMED_PREFIXES_MAX = 10;

/**
 * Words the keys that a principal's prefixes do not cover, for an error to that principal.
 *
 * @param needsAllKeys whether the request names no keys, and is open only to unlimited tokens
 */
export function describeOtherKeys(
  { prefixes = [], readPrefixes }: Principal,
  needsAllKeys = false,
): string {
  const denied = needsAllKeys ? "this request, which needs access to all keys" : "these keys";
  const readOnly = readPrefixes ? `, and it may only read ${quotePrefixes(readPrefixes)}` : "";
  return `${denied}: its prefixes are ${quotePrefixes(prefixes)}${readOnly}`;
}

/** Lists prefixes without those of locks and queues, which follow those of the token file. */
function quotePrefixes(prefixes: readonly string[]): string {
  const first = prefixes.slice(0, NAMED_PREFIXES_MAX + 1)
    .map((prefix) => utf8TextOrUndefined(bytesFromLatin1(prefix)) ?? prefix);
  const derived = new Set(first.flatMap(namedObjectPrefixes));
  return first.filter((prefix) => !derived.has(prefix))
    .map((prefix, i) => i < NAMED_PREFIXES_MAX ? JSON.stringify(prefix) : "…").join(", ");
}
