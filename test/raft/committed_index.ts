// The committed index of a configuration, in the form that etcd-raft's quorum scripts query.

import { majorityIndex } from "../../src/raft/quorum.ts";

/** Returns the index committed by one majority. `acked` returns undefined if unknown. */
export function majorityCommittedIndex(config, acked) {
  return majorityIndex(config.map((id) => acked(id) ?? 0), config.length);
}

/** Returns the index committed by both majorities. */
export function jointCommittedIndex({ incoming, outgoing }, acked) {
  return Math.min(majorityCommittedIndex(incoming, acked), majorityCommittedIndex(outgoing, acked));
}
