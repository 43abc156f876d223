// The request with which a follower asks its leader for a snapshot instead of log entries.

import type { Replica } from "../../replica/replica.ts";
import { encodeReplicaRequest, RequestKind } from "../peer/peer_codec.ts";
import type { NodeDeps } from "./node_deps.ts";

const TIMEOUT_MS = 1000;

/** Asks the replica's leader, if it is known, to send its latest snapshot. */
export function requestSnapshot(
  { topology, transport }: NodeDeps,
  { group, id, leader }: Pick<Replica, "group" | "id" | "leader">,
): void {
  const to = topology.nodeOf(group, leader);
  const body = encodeReplicaRequest(RequestKind.SnapshotRequest, group, id);
  if (to !== undefined) transport.request(to, body, TIMEOUT_MS);
}
