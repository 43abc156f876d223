// Queries on a Raft leader's view of its followers.

import type { ReplicaId } from "../base/ids.ts";
import type { RawNode } from "../raft/mod.ts";

/** Returns true if replica `id` has responded since the last quorum check, or is quiesced. */
export function isRecentlyActive(leader: RawNode, id: ReplicaId): boolean {
  return leader.status().progress.some((one) => one.id === id && one.recentActive);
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
  for (const one of progress) {
    if (one.id === leader.id || one.isLearner || !one.recentActive) continue;
    if (!config.incoming.includes(one.id) || !mayLead(one.id)) continue;
    if (best === undefined || one.match > best.match) best = one;
  }
  return best?.id;
}
