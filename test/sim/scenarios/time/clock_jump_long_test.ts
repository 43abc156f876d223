// Tests a forward jump of partition time. All wall clocks move ten minutes forward and the leader
// crashes, so the next leader advances partition time by that much. Idempotency records and locks
// must not expire because of it (invariants: partition-time, steady-time).

import { assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";

const BEHIND_MS = 10 * 60_000;

/** Crashes the leader, restarts it after 2 s and waits for the cluster to settle. */
async function killLeader(cluster: IdleCluster): Promise<void> {
  const leader = cluster.findLeader(1)!;
  leader.crash();
  await cluster.run(2000);
  leader.start();
  await cluster.settle();
}

Deno.test("a forward clock jump neither reapplies a retried write nor expires a lock", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [node] = cluster.nodes;
    const post = async (path: string, document: unknown) => {
      const response = await cluster.fetch(node, path, {
        method: "POST",
        body: JSON.stringify(document),
        headers: { "content-type": "application/json", "idempotency-key": JSON.stringify(path) },
      });
      return { status: response.status, replayed: response.headers.get("pontoon-replayed") };
    };
    assertEquals((await post("/key/n/increment", {})).status, 200);
    assertEquals((await post("/lock", { name: "l", ttl: 60 })).status, 200);
    for (const node of cluster.nodes) node.jumpWall(BEHIND_MS);
    await killLeader(cluster);
    assertEquals(await post("/key/n/increment", {}), { status: 200, replayed: "true" });
    const other = { name: "l", ttl: 59 };
    const taken = await cluster.post(node, "/lock", other);
    assertEquals([taken.status, taken.json.code], [409, "locked"]);
  });
});
