// Detects, from a leader's message, that a replica's log has lost acknowledged entries. This
// happens if an old copy of the data directory was restored, or the disk silently lost part of the
// WAL (invariant: lost-log-is-damage).

import type { LogIndex, Term } from "../../base/ids.ts";
import { type Message, MessageType } from "../../raft/mod.ts";

/**
 * Returns whether the log lacks entries that the replica has acknowledged to the leader. A
 * heartbeat's commit index never exceeds what the replica acknowledged in that term, and committed
 * entries are never truncated, so delayed and duplicated messages cause no false positive. Messages
 * from earlier terms are left to the Raft core, which ignores them.
 */
export function hasLogRegressed(
  { term, lastIndex }: { readonly term: Term; readonly lastIndex: LogIndex },
  message: Message,
): boolean {
  const reports = message.type === MessageType.Heartbeat || message.type === MessageType.Quiesce;
  return reports && message.term >= term && message.commit > lastIndex;
}
