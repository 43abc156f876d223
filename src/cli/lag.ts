// Derives the lag of members and partitions, and the distance of members, from the views of several
// nodes. Only a partition's leader knows its lag, so the lag is unknown if no leader has responded.

import { findOldestCopyMs, findVoterLag, listVoters } from "../base/roles.ts";
import type { ClusterView } from "../client/mod.ts";

type PartitionView = ClusterView["partitions"][number];

export interface ShownLag {
  readonly lag: number;
  /** Whether the lag may be larger. */
  readonly isLagMinimum: boolean;
}

/** Returns the view of the partition's leader, unless another replica is in a later term. */
export function findLeaderView(
  views: readonly ClusterView[],
  partition: number,
): PartitionView | undefined {
  let leading: PartitionView | undefined;
  let term = 0;
  for (const { nodeId, partitions } of views) {
    const view = partitions.find((one) => one.partition === partition);
    if (view === undefined || view.term < term) continue;
    if (view.term > term) leading = undefined;
    term = view.term;
    if (view.leaderNodeId === nodeId) leading = view;
  }
  return leading;
}

/** Returns the lag of the partition's slowest voter. */
export function findPartitionLag(leading: PartitionView | undefined): ShownLag | undefined {
  if (leading === undefined) return undefined;
  const isLagMinimum = listVoters(leading.replicas).some((replica) => replica.isLagMinimum);
  return { lag: findVoterLag(leading.replicas) ?? 0, isLagMinimum };
}

/** Returns the number of entries that a member lacks in all its groups. */
export function findMemberLag(
  views: readonly ClusterView[],
  { routing }: ClusterView,
  nodeId: string,
): ShownLag | undefined {
  const meta = { partition: 0, replicas: [nodeId], readers: [] };
  let lag: number | undefined;
  let isLagMinimum = false;
  for (const { partition, replicas, readers = [] } of [meta, ...routing]) {
    const leading = findLeaderView(views, partition);
    const replica = leading?.replicas.find((one) => one.nodeId === nodeId);
    if (replica?.lag !== undefined) lag = (lag ?? 0) + replica.lag;
    const isUnknown = leading === undefined && [...replicas, ...readers].includes(nodeId);
    if (isUnknown || replica?.isLagMinimum) isLagMinimum = true;
  }
  return lag === undefined ? undefined : { lag, isLagMinimum };
}

/** Returns the age of a read replica's oldest partition, if the leaders of all have reported it. */
export function findCopyAgeMs(
  views: readonly ClusterView[],
  { routing }: ClusterView,
  nodeId: string,
): number | undefined {
  const agesMs = routing.map(({ partition }) =>
    findLeaderView(views, partition)?.replicas.find((one) => one.nodeId === nodeId)?.copyAgeMs
  );
  return findOldestCopyMs(agesMs);
}

/** Returns the round trip between a member and the member that leads the most partitions. */
export function findRoundTripMs(
  views: readonly ClusterView[],
  { members, routing }: ClusterView,
  nodeId: string,
): number | undefined {
  const leads = members.map(({ nodeId }) =>
    routing.filter(({ leader }) => leader === nodeId).length
  );
  const mostLeads = Math.max(...leads);
  if (mostLeads === 0) return undefined;
  const leader = members[leads.indexOf(mostLeads)].nodeId;
  const measure = (from: string, to: string) =>
    views.find((view) => view.nodeId === from)?.members.find((one) => one.nodeId === to)
      ?.roundTripMs;
  // Either end may be out of this command's reach.
  return nodeId === leader ? 0 : measure(leader, nodeId) ?? measure(nodeId, leader);
}
