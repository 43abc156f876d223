// Tests requests that reach a node before it has the cluster map and can map keys to partitions.

import { assert, assertEquals } from "@std/assert";
import { testSeed } from "../../../support/seed.ts";
import { Incarnation } from "../../world/clock.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const SEEDS = 6;
const COUNTERS = 8;
/** Enough clients that some commands arrive at the same time as the map. */
const CLIENTS = 48;
const ROUNDS = 50;

/** Restarts a node and returns as soon as it is listening. */
async function restarted(cluster: IdleCluster): Promise<SimNode> {
  const [node] = cluster.nodes;
  node.crash();
  await cluster.run(100);
  node.start();
  await cluster.scheduler.runUntil(
    "the node is listening",
    5000,
    () => node.process?.running !== undefined,
  );
  return node;
}

Deno.test("a restarted node responds as soon as it has the cluster map", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const node = await restarted(cluster);
    const startedMs = cluster.scheduler.nowMs;
    const text = async (path: string, init?: RequestInit) =>
      await (await cluster.fetch(node, path, init)).text();
    assertEquals((await cluster.fetch(node, "/key/a", { method: "PUT", body: "1" })).status, 201);
    assertEquals(await text("/key/a?raw"), "1");
    assertEquals(JSON.parse(await text("/keys")).keys.length, 1);
    assert(
      cluster.scheduler.nowMs - startedMs < 1000,
      "requests kept waiting after the map arrived",
    );
  });
});

Deno.test("increments sent to a starting node are all counted", async () => {
  const first = testSeed();
  for (let seed = first; seed < first + SEEDS; seed++) {
    await withIdleCluster({ nodes: 3, partitions: 4, redis: true, seed }, async (cluster) => {
      const node = await restarted(cluster);
      const { scheduler } = cluster;
      const user = new Incarnation(scheduler, "user");
      const responded = Array(COUNTERS).fill(0);
      let open = 0;
      const count = async (i: number) => {
        const client = await cluster.dialRedis(node, 90, user);
        for (let round = 0; round < ROUNDS; round++) {
          await client.call("INCR", `counter${i}`).then(() => responded[i]++, () => {});
        }
        open--;
      };
      for (let i = 0; i < CLIENTS; i++) {
        open++;
        user.run(() => void count(i % COUNTERS));
      }
      await cluster.until("all clients have finished", 60_000, () => open === 0);
      for (let i = 0; i < COUNTERS; i++) {
        const found = await cluster.fetch(node, `/key/counter${i}?raw`);
        assertEquals(Number(await found.text()), responded[i], `counter${i}, seed ${seed}`);
      }
      assert(responded.every((count) => count > 100), String(responded));
    });
  }
});
