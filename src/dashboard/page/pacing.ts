/// <reference lib="dom" />
// The pace at which the key browser reads changed data again, so that an open page costs the node
// little however busy its keys are.

/** Shortest pause between two reads of the same data. */
export const REFRESH_MS = 1_000;
/** Time without a response after which data is not called live. It allows for a slow poll. */
const LIVE_MS_MAX = 4 * REFRESH_MS;
/** Rate at which values are read again. The node's CPU time grows with their size too. */
const REFRESH_BYTES_PER_MS = 200;

/** Returns the pause that follows a read of values of this total size. */
export function findPauseMs(sizeBytes: number): number {
  return Math.max(REFRESH_MS, sizeBytes / REFRESH_BYTES_PER_MS);
}

/** Returns whether data that was confirmed at this `performance.now()` may be called live. */
export function isRecent(checkedMs: number): boolean {
  return performance.now() - checkedMs < LIVE_MS_MAX;
}

export function pause(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}
