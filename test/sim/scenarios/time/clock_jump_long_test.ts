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

Deno.test("a lock that is granted while a step of the clock commits lasts as promised", async () => {
  const sites = { n0: "a", n1: "b", n2: "c" };
  const roundTripsMs = { "a b": 300, "a c": 300, "b c": 300 };
  for (const delayMs of [100, 200, 300, 400, 500, 600]) {
    await withIdleCluster({ nodes: 3, partitions: 1, sites, roundTripsMs }, async (cluster) => {
      const leader = cluster.findLeader(1)!;
      // Partition time follows a jump only for the sake of an absolute deadline.
      const { json: { timeMs } } = await cluster.post(leader, "/queue/time", { name: "q" });
      const put = { op: "put", key: "k", value: "v", expiresAt: timeMs + 2 * BEHIND_MS };
      assertEquals((await cluster.post(leader, "/txn", { then: [put] })).status, 200);
      await cluster.run(3000);
      for (const node of cluster.nodes) node.jumpWall(BEHIND_MS);
      await cluster.run(delayMs);
      const { json: { ttlMs } } = await cluster.post(leader, "/lock", { name: "l", ttl: 5 });
      await cluster.run(ttlMs - 10);
      const rival = await cluster.post(leader, "/lock", { name: "l", ttl: 5 });
      assertEquals(rival.json.code, "locked", `${delayMs} ms after the jump`);
    });
  }
});
