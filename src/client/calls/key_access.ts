// Describes which keys a call has changed or read, for the applied indexes by prefix
// (`seen_indexes.ts`). Every description errs towards more keys and towards a change.

import { AFTER_ALL_KEYS, type KeyRange, prefixEnd } from "../../base/key_ranges.ts";
import { latin1OfBound } from "../encoding/key.ts";
import type { ListSelector, Revision } from "../types.ts";

/** A range of keys that a call has reached. */
export interface KeyAccess extends KeyRange {
  /**
   * Revisions of all keys that exist in the range, if the call has only read the range. The map may
   * also have keys outside it. Without the map, any key of the range may have changed.
   */
  readonly found?: ReadonlyMap<string, Revision>;
}

export const ALL_KEYS: KeyRange = { start: "", end: AFTER_ALL_KEYS };

/** Implements `listAccesses` for a request that neither writes nor returns keys. */
export const listNoAccesses = (): KeyAccess[] => [];

export function toKeyRange(key: string): KeyRange {
  return { start: key, end: `${key}\0` };
}

export function isSingleKey({ start, end }: KeyRange): boolean {
  return end === `${start}\0`;
}

export function toPrefixRange(prefix: string): KeyRange {
  return { start: prefix, end: prefixEnd(prefix) ?? AFTER_ALL_KEYS };
}

/** Returns the keys that a selector covers. Throws `TypeError`. */
export function toSelectedRange({ prefix = "", start = "", end = "" }: ListSelector): KeyRange {
  const bounds = { start: latin1OfBound(start), end: latin1OfBound(end) || AFTER_ALL_KEYS };
  return intersect(toPrefixRange(latin1OfBound(prefix)), bounds);
}

/** Returns the common keys of two ranges. If they have none, `start` is not less than `end`. */
export function intersect(a: KeyRange, b: KeyRange): KeyRange {
  return { start: a.start > b.start ? a.start : b.start, end: a.end < b.end ? a.end : b.end };
}

/** Describes a read of one key. Revision 0 means that the key is absent. */
export function describeRead(key: string, revision: Revision): KeyAccess {
  return { ...toKeyRange(key), found: new Map(revision === 0 ? [] : [[key, revision]]) };
}
