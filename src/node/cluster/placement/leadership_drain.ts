// Transfers leadership of a node's groups to other nodes, before the node stops or while it is
// impaired.

import type { PartitionId, ReplicaId } from "../../../base/ids.ts";
import type { Clock } from "../../../platform/ports.ts";
import type { RawNode } from "../../../raft/mod.ts";
import { bestTransferee } from "../../../replica/followers.ts";
import type { LeaderCache } from "../../routing/leader_cache.ts";
import type { ReplicaManager } from "../../hosting/replica_manager.ts";

/** Maximum time that a stopping node waits for its leadership transfers. */
const HANDOVER_MS_MAX = 1000;
/** Interval between checks of the remaining leaderships while no leader changes. */
const CHECK_INTERVAL_MS = 100;

/**
 * Starts a leadership transfer for every group that this node leads. The target is the best of the
 * voters that `mayLead` accepts. Returns the groups in transfer.
 */
export function transferLeaderships(
  hosting: ReplicaManager,
  mayLead: (partition: PartitionId, replicaId: ReplicaId, core: RawNode) => boolean = () => true,
): PartitionId[] {
  const started: PartitionId[] = [];
  for (const hosted of hosting.all()) {
    if (hosted.kind === "damaged" || !hosted.replica.isLeader) continue;
    const { partition, replica } = hosted;
    const accepts = (id: ReplicaId) => mayLead(partition, id, replica.core);
    // A transfer in progress keeps an acceptable target, or two candidates could split the vote.
    const isCurrent = (id: ReplicaId) => id === replica.core.leadTransferee && accepts(id);
    const transferee = bestTransferee(replica, isCurrent) ?? bestTransferee(replica, accepts);
    if (transferee === undefined) continue;
    replica.transferLeadership(transferee);
    started.push(partition);
  }
  return started;
}

/**
 * Transfers all leaderships. Waits up to `HANDOVER_MS_MAX` for the transfers to complete, and for
 * the end of the transactions that this node coordinates for others.
 */
export async function handOver(
  hosting: ReplicaManager,
  clock: Clock,
  leaders: LeaderCache,
  isCoordinating: () => boolean,
): Promise<void> {
  const hasStarted = transferLeaderships(hosting).length > 0;
  const isBusy = () => hasStarted && leadsForOthers(hosting) || isCoordinating();
  const deadlineMs = clock.monotonicMs() + HANDOVER_MS_MAX;
  while (clock.monotonicMs() < deadlineMs && isBusy()) {
    await leaders.nextChange(Math.min(deadlineMs, clock.monotonicMs() + CHECK_INTERVAL_MS));
  }
}

function leadsForOthers(hosting: ReplicaManager): boolean {
  for (const hosted of hosting.all()) {
    if (hosted.kind === "damaged" || !hosted.replica.isLeader) continue;
    if (bestTransferee(hosted.replica) !== undefined) return true;
  }
  return false;
}
