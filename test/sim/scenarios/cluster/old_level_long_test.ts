// Tests that a cluster at an old feature level names the level when it rejects a newer request.

import { assertEquals } from "@std/assert";
import { Level } from "../../../../src/base/levels.ts";
import { withCluster } from "../checked_cluster.ts";

Deno.test("counters, locks and range deletion fail with feature-level below their level", async () => {
  await withCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const older = { oldest: 1, newest: Level.Levels };
    for (const node of cluster.nodes) Object.assign(node.config, { protocol: older });
    cluster.start();
    await cluster.settle();
    for (const node of cluster.nodes) {
      const { status, json } = await cluster.post(node, "/key/n/increment", {});
      assertEquals([status, json.code, json.retryable], [409, "feature-level", false]);
      const lock = await cluster.post(node, "/lock", { name: "l" });
      assertEquals([lock.status, lock.json.code], [409, "feature-level"]);
      const clear = await cluster.fetch(node, "/keys?prefix=", { method: "DELETE" });
      assertEquals(clear.status, 409);
      const plain = { then: [{ op: "put", key: "a", value: "1" }], onFailure: "continue" };
      assertEquals((await cluster.post(node, "/txn", plain)).status, 200);
    }
  });
});

Deno.test("multi-partition reads fail with feature-level until all nodes support them", async () => {
  await withCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const older = { oldest: 1, newest: Level.Leases };
    for (const node of cluster.nodes) Object.assign(node.config, { protocol: older });
    cluster.start();
    await cluster.settle();
    const response = await cluster.post(cluster.nodes[0], "/txn", {
      then: ["a", "b", "c"].map((key) => ({ op: "get", key })),
    });
    assertEquals([response.status, response.json.code], [409, "feature-level"]);
  });
});
