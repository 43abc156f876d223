// Broadcasts the release of a snapshot. Every member is notified, because the views stay with the
// nodes that led when the snapshot was taken. Delivery is best effort: a view that misses it times
// out.

import { Level } from "../../base/levels.ts";
import { encodeReleaseRequest } from "../peer/peer_codec.ts";
import type { NodeDeps } from "../routing/node_deps.ts";

const RELEASE_TIMEOUT_MS = 5_000;
/** The highest protocol version that does not support the request. */
const VERSION_WITHOUT_RELEASE = Level.MultiPartitionScans;

export function broadcastRelease(
  { hosting, topology, transport }: Pick<NodeDeps, "hosting" | "topology" | "transport">,
  snapshotId: string,
): void {
  hosting.pinnedViews.release(snapshotId);
  for (const { nodeId } of topology.map.members) {
    if ((transport.versionOf(nodeId) ?? 0) <= VERSION_WITHOUT_RELEASE) continue;
    transport.request(nodeId, encodeReleaseRequest(snapshotId), RELEASE_TIMEOUT_MS);
  }
}
