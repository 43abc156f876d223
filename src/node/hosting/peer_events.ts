// Notifies the local replicas when a peer node disconnects or is suspected of having failed.

import type { NodeId, ReplicaId } from "../../base/ids.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Topology } from "../topology.ts";
import type { ReplicaManager } from "./replica_manager.ts";

/** Reports that both connections with a node are down. */
export function onPeerDisconnected(
  hosting: ReplicaManager,
  topology: Topology,
  nodeId: NodeId,
): void {
  for (const { replica, peerId } of sharedWith(hosting, topology, nodeId)) replica.peerLost(peerId);
}

/** Reports that one connection with a node broke, the node restarted, or gossip suspects it. */
export function onPeerSuspected(hosting: ReplicaManager, topology: Topology, nodeId: NodeId): void {
  for (const { replica, peerId } of sharedWith(hosting, topology, nodeId)) {
    replica.suspectPeer(peerId);
  }
}

/** Yields each local replica whose group also has a replica on `nodeId`, with that replica's ID. */
function* sharedWith(
  hosting: ReplicaManager,
  topology: Topology,
  nodeId: NodeId,
): Generator<
  { readonly replica: Pick<Replica, "peerLost" | "suspectPeer">; readonly peerId: ReplicaId }
> {
  for (const { partition, replicaId: peerId } of topology.index.hostedBy(nodeId)) {
    const hosted = hosting.get(partition);
    if (hosted === undefined || hosted.kind === "damaged") continue;
    yield { replica: hosted.replica, peerId };
  }
}
