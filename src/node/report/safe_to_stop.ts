// Safe-to-stop check: decides from the members' replica reports whether every partition keeps its
// quorum if this node is stopped or loses its disk. It never counts a replica that is unhealthy or
// lagging, or whose node did not respond.

import { META_PARTITION, type NodeId } from "../../base/ids.ts";
import {
  type ClusterMap,
  intendedVoters,
  type PartitionEntry,
  type ReplicaRef,
} from "../../partition/mod.ts";
import type { ReplicaReport } from "./node_report.ts";

/** The response of `/health/stoppable`. */
export interface Stoppable {
  readonly stoppable: boolean;
  /** "ok", or the consequences of stopping the node. */
  readonly reason: string;
}

/** Maximum lag of a voter that counts as caught up. A busy group always has entries in flight. */
const BEHIND_MAX = 100;
/** Maximum number of partitions listed in the reason. */
const NAMED_MAX = 3;

type Reports = ReadonlyMap<NodeId, readonly ReplicaReport[]>;

/**
 * Returns why `nodeId` should not be stopped now, or undefined if it can be. `reports` covers the
 * members that responded.
 */
export function stopBlocker(
  map: ClusterMap,
  nodeId: NodeId,
  reports: Reports,
): string | undefined {
  const reported = byPartition(reports);
  const costs: string[] = [];
  for (const entry of map.partitions) {
    const replicas = reported.get(entry.partition) ?? new Map<NodeId, ReplicaReport>();
    const cost = describeImpact(entry, nodeId, replicas);
    if (cost === undefined) continue;
    const name = entry.partition === META_PARTITION
      ? "the cluster's map"
      : `partition ${entry.partition}`;
    costs.push(`${name} ${cost}`);
  }
  if (costs.length === 0) return undefined;
  const rest = costs.length - NAMED_MAX;
  const named = costs.slice(0, NAMED_MAX).join("; ") + (rest > 0 ? `; and ${rest} more` : "");
  const silent = map.members.filter((member) => !reports.has(member.nodeId));
  if (silent.length === 0) return named;
  return `${named}. No response from ${silent.map(({ name }) => name).join(", ")}`;
}

function byPartition(reports: Reports): Map<number, Map<NodeId, ReplicaReport>> {
  const reported = new Map<number, Map<NodeId, ReplicaReport>>();
  for (const [nodeId, replicas] of reports) {
    for (const replica of replicas) {
      const known = reported.get(replica.partition) ?? new Map<NodeId, ReplicaReport>();
      reported.set(replica.partition, known.set(nodeId, replica));
    }
  }
  return reported;
}

/**
 * Returns the consequence for one partition as the end of a sentence, or undefined if it stays
 * available without the node.
 */
function describeImpact(
  entry: PartitionEntry,
  nodeId: NodeId,
  reported: ReadonlyMap<NodeId, ReplicaReport>,
): string | undefined {
  const leading = [...reported.values()].filter(({ role }) => role === "leader")
    .reduce<ReplicaReport | undefined>(
      (latest, one) => latest === undefined || one.term > latest.term ? one : latest,
      undefined,
    );
  const isWhole = (ref: ReplicaRef) => {
    const replica = reported.get(ref.nodeId);
    return replica?.replicaId === ref.replicaId && replica.trouble === undefined &&
      (replica.role === "leader" || replica.role === "voter") &&
      (leading?.behind?.[ref.nodeId] ?? 0) <= BEHIND_MAX;
  };
  // During a move, both the old and the new voter set need a majority.
  for (const voters of [entry.replicas, intendedVoters(entry)]) {
    if (!voters.some((ref) => ref.nodeId === nodeId)) continue;
    if (leading === undefined) return "has no leader";
    const whole = voters.filter((ref) => ref.nodeId !== nodeId && isWhole(ref));
    if (whole.length === 0) return "would lose its last complete copy";
    if (2 * whole.length <= voters.length) return "would lose its majority";
  }
  return undefined;
}
