// Argument validation. Rejects well-known option names of other stores, which would otherwise be
// silently ignored. Other unknown options are allowed, so that callers can pass their own along.

import type { Key } from "./encoding/key.ts";
import type { ListSelector } from "./types.ts";

/** Maps option names of other stores and of the HTTP API to the SDK's names. */
const SDK_OPTION_NAMES: Readonly<Record<string, string>> = {
  ttl: "ttlMs, in milliseconds",
  ttlSeconds: "ttlMs, in milliseconds",
  ex: "ttlMs, in milliseconds",
  px: "ttlMs",
  expireIn: "ttlMs",
  expiresIn: "ttlMs, in milliseconds",
  timeout: "timeoutMs",
  maxStaleness: "maxStalenessMs",
  ifMatch: "ifRevision",
  ifVersion: "ifRevision",
};

/** Throws `TypeError` if `options` has a name from `SDK_OPTION_NAMES`. */
export function rejectMisnamedOptions(options: object): void {
  for (const name in options) {
    if (Object.hasOwn(SDK_OPTION_NAMES, name)) {
      throw new TypeError(`Unknown option "${name}": it is called ${SDK_OPTION_NAMES[name]}`);
    }
  }
}

/** Throws `RangeError` if a value is less than 1 or is not a number. */
export function requirePositive(numbers: Readonly<Record<string, number>>): void {
  for (const [name, value] of Object.entries(numbers)) {
    if (!(value >= 1)) throw new RangeError(`${name} must be at least 1: got ${value}`);
  }
}

/**
 * Normalizes a selector: a string or byte array is a prefix. Throws `TypeError` for a non-empty
 * object without `prefix`, `start` or `end`, which would otherwise select every key.
 */
export function normalizeSelector(selector: ListSelector | Key): ListSelector {
  if (typeof selector === "string" || selector instanceof Uint8Array) return { prefix: selector };
  const names = Object.keys(selector);
  if (names.length === 0 || names.some((name) => /^(?:prefix|start|end)$/.test(name))) {
    return selector;
  }
  throw new TypeError(`Keys are selected by prefix, start and end: got ${names.join(", ")}`);
}

/** Returns the `snapshot` option or its alias `moment`. Throws `TypeError` if both are set. */
export function selectSnapshot<T>(
  { snapshot, moment }: { readonly snapshot?: T; readonly moment?: T },
): T | undefined {
  if (snapshot !== undefined && moment !== undefined) {
    throw new TypeError("Cannot use both snapshot and its alias moment");
  }
  return snapshot ?? moment;
}
