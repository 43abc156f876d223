// Tests routing of requests that reach a follower, a node without a replica, or a node with stale
// routing information.

import { assert, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const KEYS = 24;

function put(cluster: IdleCluster, node: SimNode, key: string, headers: HeadersInit = {}) {
  return cluster.fetch(node, `/key/${key}`, { method: "PUT", body: key, headers });
}

// deno-lint-ignore no-explicit-any -- responses are untyped JSON
async function json(cluster: IdleCluster, response: Response): Promise<any> {
  let value: unknown;
  response.json().then((parsed) => value = parsed);
  await cluster.until("a body", 1000, () => value !== undefined);
  return value;
}

Deno.test("any node serves any request, whether or not it has a replica of the partition", async () => {
  await withIdleCluster({ nodes: 5, partitions: 10 }, async (cluster) => {
    for (let i = 0; i < KEYS; i++) {
      assertEquals((await put(cluster, cluster.nodes[i % 5], `k${i}`)).status, 201);
      for (const node of cluster.nodes) {
        assertEquals((await cluster.fetch(node, `/key/k${i}?raw`)).status, 200);
      }
    }
  });
});

Deno.test("with forwarding disabled, a non-leader returns the leader's address and writes nothing", async () => {
  await withIdleCluster({ nodes: 5, partitions: 10 }, async (cluster) => {
    await cluster.run(25_000);
    for (let i = 0; i < KEYS; i++) {
      const key = `k${i}`;
      const leader = cluster.findLeader(cluster.partitionOf(key))!;
      for (const node of cluster.nodes) {
        if (node === leader) continue;
        const response = await put(cluster, node, key, { "pontoon-forward": "never" });
        assertEquals(response.status, 421);
        const problem = await json(cluster, response);
        assertEquals(
          [problem.code, problem.leader, problem.epoch, problem.outcome],
          ["not-leader", `http://${leader.config.http}`, cluster.view(node).epoch, "none"],
        );
        const redirect = await put(cluster, node, key, { "pontoon-forward": "redirect" });
        assertEquals(redirect.status, 307);
        assertEquals(redirect.headers.get("location"), `http://${leader.config.http}/key/${key}`);
      }
      assertEquals((await cluster.fetch(leader, `/key/${key}`)).status, 404);
      const own = await put(cluster, leader, key, { "pontoon-forward": "never" });
      assertEquals(own.status, 201);
    }
  });
});

Deno.test("a write forwarded to the previous leader reaches the new leader", async () => {
  await withIdleCluster({ nodes: 5, partitions: 10 }, async (cluster) => {
    await cluster.run(5000);
    for (const { partition, replicas } of cluster.view(cluster.nodes[0]).routing) {
      const key = cluster.findKey(partition, "m");
      const stranger = cluster.nodes.find((node) => !replicas.includes(cluster.view(node).nodeId))!;
      const before = cluster.findLeader(partition)!;
      const transferee = cluster.nodes.find((node) =>
        node !== before && replicas.includes(cluster.view(node).nodeId)
      )!;
      const path = `/cluster/partitions/${partition}/transfer`;
      await cluster.post(before, path, { to: transferee.name });
      await cluster.until(
        "the new leader is elected",
        2000,
        () => cluster.findLeader(partition) === transferee,
      );
      assertEquals((await put(cluster, stranger, key)).status, 201, `partition ${partition}`);
    }
  });
});

Deno.test("every write succeeds and is applied once while replicas move", async () => {
  await withIdleCluster({ nodes: 4, partitions: 4 }, async (cluster) => {
    const [requested] = cluster.nodes;
    const names = new Map(
      cluster.view(requested).members.map(({ nodeId, name }) => [nodeId, name]),
    );
    for (const partition of [1, 2, 3, 4]) {
      const { replicas } = cluster.view(requested).routing[partition - 1];
      const holders = replicas.map((nodeId) => names.get(nodeId)!);
      const free = [...names.values()].find((name) => !holders.includes(name))!;
      const from = cluster.findLeader(partition)!.name;
      const key = cluster.findKey(partition, "w");
      const first = await json(cluster, await put(cluster, requested, key));
      const moved = await cluster.post(requested, `/cluster/partitions/${partition}/move`, {
        from,
        to: free,
      });
      assertEquals(moved.status, 200, JSON.stringify(moved.json));
      let revision: number = first.revision;
      const isMoving = () =>
        cluster.view(requested).moves.some((one) => one.partition === partition);
      for (let i = 0; isMoving() || i < 20; i++) {
        const node = cluster.nodes[i % 4];
        const response = await put(cluster, node, key, { "if-match": `"${revision}"` });
        // Each write is conditional on the previous one, which exposes lost or duplicate writes.
        assertEquals(response.status, 200, `write ${i} to ${node.name}`);
        const next: number = (await json(cluster, response)).revision;
        assert(next > revision);
        revision = next;
        await cluster.run(5);
      }
      await cluster.waitForMoves(30_000);
    }
  });
});
