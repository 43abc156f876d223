// Queries on a Raft leader's view of its followers.

import type { ReplicaId } from "../base/ids.ts";
import type { RawNode } from "../raft/mod.ts";

/** Returns true if replica `id` has responded since the last quorum check, or is quiesced. */
export function isRecentlyActive(leader: RawNode, id: ReplicaId): boolean {
  return leader.status().progress.some((follower) => follower.id === id && follower.recentActive);
}

/**
 * Returns the best leadership transfer target: the active voter with the highest match index that
 * satisfies `mayLead`. Returns undefined if no follower qualifies.
 */
export function bestTransferee(
  leader: RawNode,
  mayLead: (replicaId: ReplicaId) => boolean = () => true,
): ReplicaId | undefined {
  const { progress, config } = leader.status();
  let best: (typeof progress)[number] | undefined;
  for (const follower of progress) {
    if (follower.id === leader.id || follower.isLearner || !follower.recentActive) continue;
    if (!config.incoming.includes(follower.id) || !mayLead(follower.id)) continue;
    if (best === undefined || follower.match > best.match) best = follower;
  }
  return best?.id;
}

/** Returns whether the follower has stored every entry that the leader has committed. */
export function holdsCommittedEntries(leader: RawNode, replicaId: ReplicaId): boolean {
  const follower = leader.status().progress.find(({ id }) => id === replicaId);
  return follower !== undefined && follower.match >= leader.committed;
}
