// Barrier that detects when a quorum durably knows that a configuration change is committed.
//
// After a power loss, a replica may have the change in its log without knowing that it is
// committed. It would then still depend on the previous voters, one of which may have been deleted.
// The leader therefore appends an empty entry after applying the change. Replicating that entry
// persists the new commit index, so the barrier is passed when the entry commits.

import type { LogIndex, Term } from "../base/ids.ts";
import { NO_DATA, type RawNode } from "../raft/mod.ts";

export class ConfChangeBarrier {
  /** Barrier entry for the configuration at `confIndex`. */
  #barrier: { confIndex: LogIndex; term: Term; index: LogIndex } | undefined;

  /**
   * Proposes the barrier entry for the configuration at `confIndex`. Returns false if it is
   * dropped.
   */
  begin(leader: RawNode, confIndex: LogIndex): boolean {
    const result = leader.proposeBatch([NO_DATA]);
    if (result.kind !== "appended") return false;
    this.#barrier = { confIndex, term: result.term, index: result.index };
    return true;
  }

  /**
   * Returns whether the barrier entry is committed, or undefined if none was proposed for this
   * configuration in the current term.
   */
  isDone(leader: RawNode, confIndex: LogIndex): boolean | undefined {
    const telling = this.#barrier;
    if (telling?.confIndex !== confIndex || telling.term !== leader.term) return undefined;
    return leader.committed >= telling.index;
  }
}
