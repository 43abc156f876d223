// Tests that a cluster finishes bootstrapping after a power cut during its first start.

import { assertEquals } from "@std/assert";
import { withCluster } from "../checked_cluster.ts";

const PARTITIONS = 6;

Deno.test("a bootstrap interrupted by a power cut completes after the restart", async () => {
  for (let cutMs = 2; cutMs <= 242; cutMs += 20) {
    for (const everyone of [true, false]) {
      await withCluster({ nodes: 3, partitions: PARTITIONS, seed: cutMs }, async (cluster) => {
        cluster.start();
        await cluster.run(cutMs);
        const cut = everyone ? cluster.nodes : [cluster.nodes[cutMs % 3]];
        for (const node of cut) node.powerCut(false);
        await cluster.run(50);
        for (const node of cut) node.start();
        await cluster.settle();
        assertEquals(cluster.leaders().size, PARTITIONS + 1, `power cut at ${cutMs} ms`);
      });
    }
  }
});
