// Tests that each node's metrics count the work done on that node.

import { assert, assertEquals } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";

Deno.test("metrics count reads, applies, elections and cached idempotent results", async () => {
  await withIdleCluster({ nodes: 3, partitions: 2 }, async (cluster) => {
    for (let i = 0; i < 8; i++) {
      const headers = { "idempotency-key": `k${i}` };
      const { status } = await cluster.fetch(cluster.nodes[0], `/key/k${i}`, {
        method: "PUT",
        body: "v",
        headers,
      });
      assertEquals(status, 201);
      // Only the read at the leader needs a round.
      for (const node of cluster.nodes) {
        assertEquals((await cluster.fetch(node, `/key/k${i}`)).status, 200);
      }
    }
    const apis = cluster.nodes.map(({ api }) => api);
    for (const { meters } of apis) {
      assert(meters.apply.count > 0);
      assert(meters.election.count >= 2, "each partition's first election must be counted");
    }
    const rounds = apis.reduce((sum, { meters }) => sum + meters.readIndex.count, 0);
    assert(rounds >= 8, `${rounds} ReadIndex rounds for 8 sequential reads`);
    const rememberedBy = (api: typeof apis[0]) =>
      api.stats().partitions.reduce((sum, one) => sum + one.rememberedOutcomes, 0);
    // Followers learn of the last commit slightly later.
    await cluster.until(
      "every node has cached all results",
      100,
      () => apis.every((api) => rememberedBy(api) === 8),
    );
    for (const { partitions } of apis.map((api) => api.stats())) {
      assert(partitions.every((one) => one.historyBytes > 0 && one.proposals === 0));
    }
  });
});
