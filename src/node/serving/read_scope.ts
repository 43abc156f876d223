// The keys and ranges on which a read depends. They are known before the read waits for anything.

import type { Key, PageQuery } from "../../store/mod.ts";

/** A half-open range, with the bounds of its page if it has any. An undefined end is no bound. */
export interface ScopeRange extends Partial<Omit<PageQuery, "start">> {
  readonly start: Key;
}

export interface ReadScope {
  readonly keys: readonly Key[];
  readonly ranges: readonly ScopeRange[];
  /** Whether the read copies its values without a bound that its caller has made room for. */
  readonly isPaced?: true;
  /** Whether the caller computes with the time in the response, as a script or a queue does. */
  readonly usesTime?: boolean;
}

const NONE: readonly never[] = [];

export function scopeKey(key: Key): ReadScope {
  return { keys: [key], ranges: NONE, isPaced: true };
}

export function scopePage(query: PageQuery): ReadScope {
  return { keys: NONE, ranges: query.limit === 0 ? NONE : [query], isPaced: true };
}
