// Repair: every group that can be repaired ends with as many voters as the living nodes allow. A
// group can be repaired if it has a healthy majority, and the meta group has one too.

import { META_PARTITION, type PartitionId } from "../../../src/base/ids.ts";
import { LEADER_DISK_FREE_BYTES_MIN, WAL_SEGMENT_SIZE_BYTES } from "../../../src/base/limits.ts";
import { replicasOf } from "../world/cluster_state.ts";
import { countAllowedFailures, findNewestMap } from "./healing.ts";
import type { SimNode } from "../world/sim_node.ts";
import { type GroundTruth, isHealthy, measureMargin, type Voter } from "./ground_truth.ts";

/** Time for which a voter that lacks entries may store none, and still count as repaired. */
const LAG_MS_MAX = 1000;
/** Number of WAL segments for which the smallest disk has room. */
const SEGMENTS_MIN = 3;

/**
 * Returns the healthy machines whose disks have the size that the manual requires: twice the data,
 * the space that a leader wants free, and a few segments of the WAL.
 */
export function listUsable({ cluster: { nodes } }: GroundTruth): SimNode[] {
  const sizes = new Map<PartitionId, number>();
  for (
    const hosted of replicasOf(nodes).sort((a, b) =>
      a.replica.appliedIndex - b.replica.appliedIndex
    )
  ) {
    if (hosted.kind === "data") sizes.set(hosted.partition, hosted.machine.store.dataBytes);
  }
  const dataBytes = sizes.values().reduce((sum, bytes) => sum + bytes, 0);
  return nodes.filter((node) => {
    const walBytes = SEGMENTS_MIN *
      (node.config.logSizes?.segmentSizeBytes ?? WAL_SEGMENT_SIZE_BYTES);
    return isHealthy(node) &&
      node.disk.quotaBytes >= 2 * dataBytes + LEADER_DISK_FREE_BYTES_MIN + walBytes;
  });
}

/** Returns whether the node knows a map in which it is a member that is not leaving. */
export function isMember({ process }: SimNode): boolean {
  const node = process?.running?.node;
  const member = node?.topology.member(node.nodeId);
  return member !== undefined && member.state !== "leaving";
}

/** Describes a usable machine that has not joined, or a group that has not been repaired. */
export function findUnrepaired(truth: GroundTruth): string | undefined {
  const usable = listUsable(truth);
  const available = truth.groups.filter((id) =>
    truth.hasMajority(id, (one) => usable.includes(one))
  );
  if (!available.includes(META_PARTITION)) return undefined;
  const map = findNewestMap(truth.cluster.nodes);
  const idOf = ({ process }: SimNode) => process!.running!.node.nodeId;
  // A member keeps its name and address while a group can only wait for its return.
  const hasRival = (node: SimNode) =>
    map.members.some(({ nodeId, name, peer }) =>
      nodeId !== idOf(node) && (name === node.config.name || peer === node.config.peer)
    );
  const outsider = usable.find((node) =>
    !isMember(node) && (available.length === truth.groups.length || !hasRival(node))
  );
  if (outsider !== undefined) return `${outsider.name} is not a member`;
  // A node that is low on space must keep its replicas current, but need not take further ones.
  const living = new Set(usable.filter((node) => !node.isLowOnSpace).map(idOf));
  const counts = ({ node, replica }: Voter) =>
    replica !== undefined && !node.isInCrashLoop && truth.measureStuckMs(replica) < LAG_MS_MAX;
  for (const partition of available) {
    const sets = truth.listVoterSets(partition);
    const [margin, allowed] = [
      measureMargin(sets, counts),
      countAllowedFailures(map, living, partition),
    ];
    if (sets.length > 1) return `${truth.describe(partition)} stays between two configurations`;
    const stuck = sets[0].find((voter) =>
      usable.includes(voter.node) && voter.replica && !counts(voter)
    );
    if (stuck) return `${truth.describe(partition)} is stuck on ${stuck.node.name}`;
    if (margin >= allowed) continue;
    return `${truth.describe(partition)} tolerates ${margin} failures, but ` +
      `${usable.map(({ name }) => name)} allow ${allowed}`;
  }
  return undefined;
}
