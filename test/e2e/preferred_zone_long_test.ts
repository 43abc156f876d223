// Tests that leadership moves to a partition's preferred zone, with real processes.

import { assertEquals } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import { clusterView, TestCluster, type TestNode } from "../../scripts/support/cluster.ts";

async function prefer(node: TestNode, partition: number, zone: string | null): Promise<number> {
  const response = await fetch(`http://${node.http}/cluster/partitions/${partition}/zone`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ preferredZone: zone }),
  });
  await response.body?.cancel();
  return response.status;
}

Deno.test("leaders move to their preferred zone, and return after it recovers", async () => {
  await using cluster = TestCluster.start({
    nodes: 3,
    flags: ["--partitions", "3"],
    nodeFlags: (name) => ["--zone", `z${name.slice(1)}`],
  });
  await cluster.ready();
  const [first, second, third] = cluster.nodes;
  for (const partition of [1, 2, 3]) assertEquals(await prefer(first, partition, "z2"), 200);
  assertEquals(await prefer(first, 1, "nowhere"), 409);
  assertEquals(await prefer(first, 9, "z2"), 404);
  const ledBy = (requested: TestNode, node: TestNode) =>
    until(`${node.name} leads all partitions`, 30_000, async () => {
      const view = await clusterView(requested.http);
      const nodeId = view?.members.find(({ name }) => name === node.name)?.nodeId;
      return view?.partitions.filter(({ partition }) => partition > 0)
        .every(({ leaderNodeId }) => leaderNodeId === nodeId);
    });
  await ledBy(first, second);
  await cluster.kill(second);
  for (const partition of [1, 2, 3]) {
    await until(`partition ${partition} has another leader`, 30_000, async () => {
      const leader = await cluster.leader(partition);
      return leader !== second;
    });
  }
  cluster.spawn(second);
  await ledBy(third, second);
});
