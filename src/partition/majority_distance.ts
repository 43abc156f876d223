// Compares the nodes of a partition by the round trip to their nearest majority, which a leader
// needs for every write and read. The comparison has hysteresis (invariant: placement-is-damped).

import type { NodeId } from "../base/ids.ts";
import type { PartitionEntry } from "./map.ts";
import type { ClusterStatus } from "./status.ts";

/**
 * The margin by which a leader may be farther from its majority than another node: half of that
 * node's round trip, plus more than the distance between the zones of one region.
 */
const MARGIN_SHARE = 0.5;
const MARGIN_MS = 10;

/**
 * Returns the round-trip time from a replica's node to its nearest majority, or undefined if a
 * distance is unknown. Voters that are down count too, so that an outage moves no further leaders.
 */
export function measureMajorityMs(
  { replicas }: PartitionEntry,
  from: NodeId,
  { roundTripsMs }: ClusterStatus,
): number | undefined {
  const findMs = (a: NodeId, b: NodeId) => a === b ? 0 : roundTripsMs.get(a)?.[b] ?? Infinity;
  const timesMs = replicas.map(({ nodeId: to }) => Math.min(findMs(from, to), findMs(to, from)));
  if (timesMs.includes(Infinity)) return undefined;
  return timesMs.sort((a, b) => a - b)[Math.floor(replicas.length / 2)];
}

/**
 * Returns whether a node's majority is much farther away than a rival's. A node that does not lead
 * yet gets half the margin, so that a transfer never ends just inside it.
 */
export function isMuchFarther(
  ownMs: number | undefined,
  rivalMs: number | undefined,
  isLeader: boolean,
): boolean {
  if (ownMs === undefined || rivalMs === undefined) return false;
  return ownMs - rivalMs > (MARGIN_SHARE * rivalMs + MARGIN_MS) / (isLeader ? 1 : 2);
}
