// Notifies the local replicas when a peer node connects, disconnects, is delayed by its link, or is
// suspected of having failed.

import type { NodeId, PartitionId, ReplicaId } from "../../base/ids.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Topology } from "../topology.ts";
import type { ReplicaManager } from "./replica_manager.ts";
import { planSuccession, type SuccessionDeps } from "./succession.ts";

/** Reports that both connections with a node are down. */
export function onPeerDisconnected(
  hosting: ReplicaManager,
  deps: SuccessionDeps,
  nodeId: NodeId,
): void {
  for (const { partition, replica, peerId } of sharedWith(hosting, deps.topology, nodeId)) {
    replica.peerLost(peerId, planSuccession(deps, partition, nodeId));
  }
}

/** Reports that one connection with a node broke, the node restarted, or gossip suspects it. */
export function onPeerSuspected(hosting: ReplicaManager, topology: Topology, nodeId: NodeId): void {
  for (const { replica, peerId } of sharedWith(hosting, topology, nodeId)) {
    replica.suspectPeer(peerId);
  }
}

/** Reports that a node is alive behind a slow link. See `Replica.peerDelayed` for `peerMs`. */
export function onPeerDelayed(
  hosting: ReplicaManager,
  topology: Topology,
  nodeId: NodeId,
  peerMs: number | undefined,
): void {
  for (const { replica, peerId } of sharedWith(hosting, topology, nodeId)) {
    replica.peerDelayed(peerId, peerMs);
  }
}

/**
 * Wakes the groups that may have quiesced without the node's learner, because it is a read replica
 * or was dead (invariant: safe-quiescence).
 */
export function onPeerConnected(hosting: ReplicaManager, topology: Topology, nodeId: NodeId): void {
  for (const { partition, replica, peerId } of sharedWith(hosting, topology, nodeId)) {
    const { learners } = topology.map.partitions[partition];
    if (learners.some(({ replicaId }) => replicaId === peerId)) replica.suspectPeer(peerId);
  }
}

/** Yields each local replica whose group also has a replica on `nodeId`, with that replica's ID. */
function* sharedWith(
  hosting: ReplicaManager,
  topology: Topology,
  nodeId: NodeId,
): Generator<
  {
    readonly partition: PartitionId;
    readonly replica: Pick<Replica, "peerDelayed" | "peerLost" | "suspectPeer">;
    readonly peerId: ReplicaId;
  }
> {
  for (const { partition, replicaId: peerId } of topology.index.hostedBy(nodeId)) {
    const hosted = hosting.get(partition);
    if (hosted === undefined || hosted.kind === "damaged") continue;
    yield { partition, replica: hosted.replica, peerId };
  }
}
