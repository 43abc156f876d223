// Tests of how the local replicas learn that a peer is lost or suspected.

import { assertEquals } from "@std/assert";
import { onPeerDisconnected, onPeerSuspected } from "../../../src/node/hosting/peer_events.ts";
import { CallLog, repeat } from "../doubles.ts";

/** Partitions 1 and 2 have voters on a, b and c. Replica 3 is damaged, and 4 is not local. */
function createNode(leaderPlacement?) {
  const calls = new CallLog();
  const replicas = [..."cba"].map((nodeId) => ({ nodeId }));
  const kinds = [undefined, "data", "data", "damaged"];
  const replica = calls.spies("peerLost", "suspectPeer");
  const hosting = { get: (partition) => kinds[partition] && { kind: kinds[partition], replica } };
  const hostedBy = () =>
    [1, 2, 3, 4].map((partition) => ({ partition, replicaId: 10 + partition }));
  const map = { leaderPlacement, partitions: repeat(5, () => ({ replicas })) };
  return { calls, hosting, topology: { map, index: { hostedBy, replicaSets: [0, 1, 1] } } };
}

Deno.test("the successors of a lost leader take turns by partition, unless leaders gather", () => {
  const rows = [["spread", "a", 1, 0], ["spread", "c", 0, 1], ["gathered", "a", 1, 1]];
  for (const [placement, ownId, first, second] of [...rows, ["spread", "unlisted", 2, 2]]) {
    const { calls, hosting, topology } = createNode(placement);
    onPeerDisconnected(hosting, topology, "b", ownId);
    assertEquals(calls.take(), [["peerLost", 11, first, 2], ["peerLost", 12, second, 2]]);
  }
});

Deno.test("a suspicion reaches every running replica that shares a group with the peer", () => {
  const { calls, hosting, topology } = createNode();
  onPeerSuspected(hosting, topology, "b");
  assertEquals(calls.take(), [["suspectPeer", 11], ["suspectPeer", 12]]);
});
