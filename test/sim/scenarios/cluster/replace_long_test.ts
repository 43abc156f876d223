// Tests rolling disk replacement, paced only by the readiness and `/health/stoppable` checks.

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withCluster, withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const PARTITIONS = 8;
const KEYS = 200;
const LIMIT_MS = 60_000;

function isReady(node: SimNode): boolean {
  return node.process?.running?.node.api.ready().ready ?? false;
}

/** Returns the `/health/stoppable` response of `node`. */
async function stoppable(cluster: IdleCluster, node: SimNode) {
  const response = await cluster.fetch(node, "/health/stoppable");
  let result: { stoppable: boolean; reason: string } | undefined;
  response.json().then((json) => result = json);
  await cluster.until("the response body", 1000, () => result !== undefined);
  assertEquals(response.status, result!.stoppable ? 200 : 503);
  return result!;
}

async function fill(cluster: IdleCluster): Promise<void> {
  for (let i = 0; i < KEYS; i++) {
    const put = { method: "PUT", body: `v${i}` };
    assertEquals((await cluster.fetch(cluster.nodes[i % 3], `/key/k${i}`, put)).status, 201);
  }
}

async function assertFull(cluster: IdleCluster, node: SimNode): Promise<void> {
  for (let i = 0; i < KEYS; i++) {
    assertEquals((await cluster.fetch(node, `/key/k${i}?raw`)).status, 200, `k${i}`);
  }
}

for (const atNewAddress of [false, true]) {
  const where = atNewAddress ? "at new addresses" : "at the same addresses";
  Deno.test(`every disk can be replaced in turn as soon as the nodes are ready, ${where}`, async () => {
    const options = { nodes: 3, partitions: PARTITIONS, deadAfterMs: 3000 };
    await withIdleCluster(options, async (cluster) => {
      await fill(cluster);
      // Replace n0, the lowest name, last. By then no node remains that saw the cluster's
      // bootstrap.
      for (const node of cluster.nodes.toReversed()) {
        await cluster.until("all nodes are ready", LIMIT_MS, () => cluster.nodes.every(isReady));
        const other = cluster.nodes.find((one) => one !== node)!;
        assertEquals(await stoppable(cluster, node), { stoppable: true, reason: "ok" });
        node.wipe();
        if (atNewAddress) {
          const join = cluster.nodes.filter((one) => one !== node).map(({ config }) => config.peer);
          const host = `new-${node.name}`;
          node.reconfigure({ peer: `${host}:1`, http: `${host}:80`, initial: [], join });
        }
        node.start();
        await cluster.run(100);
        const { reason } = await stoppable(cluster, other);
        assertMatch(reason, /would lose its majority|has no leader/);
        await cluster.until(`${node.name} is ready`, LIMIT_MS, () => isReady(node));
        assertEquals(cluster.replicaCounts(node)[node.name], PARTITIONS);
        await cluster.run(1000);
        assert(isReady(node));
      }
      await assertFull(cluster, cluster.nodes[0]);
    });
  });
}

Deno.test("a node stays ready while replicas move to and from it", async () => {
  await withIdleCluster({ nodes: 4, partitions: PARTITIONS }, async (cluster) => {
    const [requested, ...others] = cluster.nodes;
    const drained = others[0];
    for (const action of ["drain", "activate"]) {
      await cluster.post(requested, "/cluster/members", { action, node: drained.name });
      let moved = false;
      await cluster.until("the replicas have moved", LIMIT_MS, () => {
        for (const node of cluster.nodes) {
          const { ready, reason } = node.api.ready();
          assert(ready, `${node.name}: ${reason}`);
        }
        moved ||= cluster.view(requested).moves.length > 0;
        return moved && cluster.view(requested).moves.length === 0;
      });
    }
  });
});

Deno.test("all nodes become ready promptly after a full cluster restart", async () => {
  await withCluster({ nodes: 3, partitions: PARTITIONS }, async (cluster) => {
    cluster.start();
    await cluster.settle();
    await fill(cluster);
    for (const node of cluster.nodes) node.powerCut(false);
    cluster.start();
    await cluster.until("all nodes are ready", 5000, () => cluster.nodes.every(isReady));
    await assertFull(cluster, cluster.nodes[2]);
  });
});

Deno.test("a node reports that it is not stoppable if a majority depends on it", async () => {
  await withIdleCluster({ nodes: 3, partitions: 2 }, async (cluster) => {
    const [requested, down, other] = cluster.nodes;
    down.crash();
    await cluster.run(2000);
    assertEquals(await stoppable(cluster, requested), {
      stoppable: false,
      reason: "the cluster's map would lose its majority; partition 1 would lose its majority; " +
        "partition 2 would lose its majority. No response from n1",
    });
    other.crash();
    await cluster.run(2000);
    assertMatch((await stoppable(cluster, requested)).reason, /partition 1 has no leader/);
  });
});
