// Tests that a node with many replicas tolerates a process pause without elections.

import { assertEquals } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";

Deno.test("a one-second pause of a node with many groups causes no election", async () => {
  await withIdleCluster({ nodes: 3, partitions: 140, gathersLeaders: false }, async (cluster) => {
    await cluster.until("leaders are balanced", 60_000, () => {
      return Object.values(cluster.leaderCounts()).every((count) => count > 40);
    });
    await cluster.run(6_000);
    // Start a read in every group so that none is quiesced during the pause.
    for (const { replica } of cluster.replicas()) if (replica.isLeader) replica.read(1e9, () => {});
    const terms = () => cluster.replicas().map(({ replica }) => replica.term);
    const before = terms();
    const { incarnation } = cluster.nodes[1].process!;
    incarnation.pause();
    await cluster.run(1_000);
    incarnation.resume();
    await cluster.run(3_000);
    assertEquals(terms(), before);
  });
});
