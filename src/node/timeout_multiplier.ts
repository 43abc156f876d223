// Scales the timeouts after which a peer or leader is considered failed, to prevent election
// storms. Each partition holds its own elections. On a node with many replicas, a one-second pause
// from CPU starvation would trigger hundreds of elections, whose load would cause the next pause.
// Such nodes therefore wait longer than such a pause lasts. A process that exits is still detected
// immediately.

import { type ClusterMap, listCoreMembers } from "../partition/mod.ts";

/** Number of replicas per node up to which simultaneous elections do not cause another pause. */
const FEW_REPLICAS = 128;
const MULTIPLIER_FOR_MANY = 3;

/**
 * Returns the timeout multiplier. Nodes may disagree on it temporarily, which affects only speed.
 */
export function timeoutMultiplier(
  { members, partitions, replication }: Pick<ClusterMap, "members" | "partitions" | "replication">,
): number {
  const nodeCount = listCoreMembers({ members }).length;
  const copies = Math.min(replication, nodeCount);
  const perNode = partitions.length * copies / Math.max(1, nodeCount);
  return perNode > FEW_REPLICAS ? MULTIPLIER_FOR_MANY : 1;
}
