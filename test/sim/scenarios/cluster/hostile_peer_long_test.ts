// Tests that malformed writes forwarded by an authenticated peer never enter the log, where they
// would crash every node that applies them, on every restart.

import { assertEquals } from "@std/assert";
import { encodeRequest, RequestKind } from "../../../../src/node/peer/peer_codec.ts";
import { withIdleCluster } from "../checked_cluster.ts";

Deno.test("a malformed forwarded write is rejected without crashing any node", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const leader = cluster.findLeader(1)!;
    const peer = cluster.nodes.find((node) => node !== leader)!;
    const { transport } = peer.process!.running!.node;
    const to = leader.process!.running!.node.nodeId;
    for (const envelope of [new Uint8Array(), new Uint8Array(3), new Uint8Array(60).fill(255)]) {
      let kind = "";
      transport.request(to, encodeRequest(RequestKind.Write, 1, envelope), 1000).then((result) => {
        kind = result.kind;
      });
      await cluster.until("a response", 2000, () => kind !== "");
      assertEquals(kind, "responded");
    }
    assertEquals((await cluster.fetch(peer, "/key/k", { method: "PUT", body: "v" })).status, 201);
  });
});
