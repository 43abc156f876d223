// The keys and ranges on which a read depends. They are known before the read waits for anything.

import type { Key, PageQuery } from "../../store/mod.ts";

export interface ReadScope {
  readonly keys: readonly Key[];
  /** Half-open ranges. An undefined end is no bound. */
  readonly ranges: readonly { readonly start: Key; readonly end?: Key | undefined }[];
}

const NONE: readonly never[] = [];

export function scopeKey(key: Key): ReadScope {
  return { keys: [key], ranges: NONE };
}

export function scopePage(query: PageQuery): ReadScope {
  return { keys: NONE, ranges: query.limit === 0 ? NONE : [query] };
}
