// A scripted watch history for the tests of `/watch`.

import { WHOLE_REVISION } from "../../../src/store/mod.ts";

export const ALL = { kind: "prefix", prefix: "" };
export const at = (revision, subIndex = WHOLE_REVISION) => ({ revision, subIndex });

/** Returns a history read that reaches `revision`, with a deletion at each of `deleted`. */
export function batchUpTo(revision, ...deleted) {
  const events = deleted.map((revision) => ({ kind: "delete", key: "k", revision, subIndex: 0 }));
  return { ok: true, events, position: at(revision), timeMs: 0 };
}

/** Returns a service's `events`, and its reads so far, which the test completes. */
export function pendingHistory() {
  const reads = [];
  const events = (partition, position, filter, waits) => {
    const { promise, resolve, reject } = Promise.withResolvers();
    const read = { partition, position, filter, waits, resolve, reject, cancelCount: 0 };
    reads.push(read);
    return {
      result: promise,
      seen: () => read.seen,
      refreshRevision: () => read.refreshRevision ?? 0,
      cancel: () => read.cancelCount++,
    };
  };
  return { reads, events };
}
