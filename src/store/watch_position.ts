// Positions in a partition's watch history, and their order.

import type { Revision } from "../base/ids.ts";

/**
 * Position in the history. A watcher at this position has seen all changes up to and including it.
 */
export interface WatchPosition {
  readonly revision: Revision;
  readonly subIndex: number;
}

/** Sub-index that sorts after every change of a revision. */
export const WHOLE_REVISION = 0xffffffff;

/** Returns whether `a` is later than `b`. */
export function isAfter(a: WatchPosition, b: WatchPosition): boolean {
  return a.revision > b.revision || (a.revision === b.revision && a.subIndex > b.subIndex);
}
