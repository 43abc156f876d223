// Queries on a Raft leader's view of its followers.

import type { ReplicaId } from "../base/ids.ts";
import type { RawNode } from "../raft/mod.ts";

/** Returns true if replica `id` has responded since the last quorum check, or is quiesced. */
export function isRecentlyActive(leader: RawNode, id: ReplicaId): boolean {
  return leader.status().progress.some((follower) => follower.id === id && follower.recentActive);
}

/**
 * Returns the best leadership transfer target: the active voter with the highest match index that
 * satisfies `mayLead`. A voter that is unfit to lead is the last resort. Returns undefined if no
 * follower qualifies.
 */
export function bestTransferee(
  leader: { readonly core: RawNode; isUnfitToLead(id: ReplicaId): boolean },
  mayLead: (replicaId: ReplicaId) => boolean = () => true,
): ReplicaId | undefined {
  const { progress, config } = leader.core.status();
  const candidates = progress.filter(({ id, isLearner, recentActive }) =>
    id !== leader.core.id && !isLearner && recentActive && config.incoming.includes(id) &&
    mayLead(id)
  ).sort((a, b) => b.match - a.match);
  return (candidates.find(({ id }) => !leader.isUnfitToLead(id)) ?? candidates[0])?.id;
}

/** Returns whether the follower has stored every entry that the leader has committed. */
export function holdsCommittedEntries(leader: RawNode, replicaId: ReplicaId): boolean {
  const follower = leader.status().progress.find(({ id }) => id === replicaId);
  return follower !== undefined && follower.match >= leader.committed;
}
