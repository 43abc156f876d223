// Tests changing the replication factor under write load, with and without node crashes.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { SeededRandom } from "../../world/random.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { testSeed } from "../../../support/seed.ts";

Deno.test("no write fails while the replication factor is raised and lowered", async () => {
  await withIdleCluster({ nodes: 5, partitions: 8 }, async (cluster) => {
    const [requested, , , , last] = cluster.nodes;
    await cluster.until("the feature level is raised", 10_000, () => {
      const { level, newest } = cluster.view(requested).featureLevel;
      return level === newest;
    });
    const set = (body: unknown) => cluster.post(requested, "/cluster/replicas", body);
    const holders = () => cluster.view(requested).routing.map(({ replicas }) => replicas.length);
    let writes = 0;
    const reach = async (copies: number) => {
      for (let i = 0; holders().some((count) => count !== copies); i++) {
        assert(i < 2000, `${holders()}`);
        const put = { method: "PUT", body: "v" };
        const { status } = await cluster.fetch(requested, `/key/k${writes++}`, put);
        assertEquals(status, 201, `write ${writes}`);
        await cluster.run(20);
      }
    };
    const grown = await set({ copies: 5 });
    assertEquals([grown.status, grown.json.missing, grown.json.survives], [200, 0, 2]);
    await reach(5);
    assertEquals(cluster.view(last).copies, 5);
    const risky = await set({ copies: 2 });
    assertEquals(risky.status, 409);
    assertMatch(risky.json.detail, /losing a single disk can lose acknowledged writes/);
    assertEquals((await set({ copies: 3 })).json.survives, 1);
    await reach(3);
    assertEquals((await set({ copies: 7 })).json.missing, 2);
    await reach(5);
    for (let i = 0; i < writes; i++) {
      assertEquals((await cluster.fetch(last, `/key/k${i}?raw`)).status, 200, `k${i}`);
    }
  });
});

Deno.test("no write fails or is lost when nodes crash during replication factor changes", async () => {
  const seed = testSeed();
  const random = new SeededRandom(seed);
  await withIdleCluster({ nodes: 5, partitions: 8, seed }, async (cluster) => {
    const [requested, ...others] = cluster.nodes;
    await cluster.until("the feature level is raised", 10_000, () => {
      const { level, newest } = cluster.view(requested).featureLevel;
      return level === newest;
    });
    let writes = 0;
    /** Writes a key as the SDK does: retries with one idempotency key for up to 10 s. */
    const write = async () => {
      const path = `/key/k${writes}`;
      const headers = { "idempotency-key": `w${writes++}` };
      const endMs = cluster.scheduler.nowMs + 10_000;
      for (;;) {
        const { status } = await cluster.fetch(requested, path, {
          method: "PUT",
          body: path,
          headers,
        });
        if (status === 201) return;
        assert(status === 503 || status === 504, `${path}: ${status}, seed ${seed}`);
        assert(cluster.scheduler.nowMs < endMs, `${path} failed, seed ${seed}`);
        await cluster.run(50);
      }
    };
    const isUp = (node: SimNode) => node.process?.running?.node.api.ready().ready ?? false;
    let kills = 0;
    for (const copies of [5, 3]) {
      const { status } = await cluster.post(requested, "/cluster/replicas", { copies });
      assertEquals(status, 200);
      const isThere = () => {
        const { moves, routing } = cluster.view(requested);
        return moves.length === 0 && routing.every(({ replicas }) => replicas.length === copies);
      };
      for (let i = 0; !isThere(); i++) {
        assert(i < 3000, `replication factor did not reach ${copies}, seed ${seed}`);
        await write();
        await cluster.run(20);
        // Crash one node at a time, because three replicas tolerate only one failure. The crashes
        // end, because a group rightly keeps five voters while any three include a failing machine.
        if (i % 40 !== 20 || i > 400 || !cluster.nodes.every(isUp)) continue;
        const node = random.pick(others);
        node.crash();
        kills++;
        cluster.scheduler.schedule(random.between(50, 1500), () => node.start());
      }
    }
    assert(kills > 1, `${kills} kills`);
    await cluster.until("all nodes are ready", 20_000, () => cluster.nodes.every(isUp));
    for (let i = 0; i < writes; i++) {
      const response = await cluster.fetch(others[i % 4], `/key/k${i}?raw`);
      assertEquals(await response.text(), `/key/k${i}`, `seed ${seed}`);
    }
  });
});

Deno.test("lowering the replication factor right after two nodes die drops their replicas", async () => {
  await withIdleCluster({ nodes: 5, partitions: 8 }, async (cluster) => {
    const [first] = cluster.nodes;
    await cluster.until("the feature level is raised", 10_000, () => {
      const { level, newest } = cluster.view(first).featureLevel;
      return level === newest;
    });
    const reach = (node: SimNode, copies: number) =>
      cluster.until(`all partitions have ${copies} replicas`, 60_000, () => {
        const { moves, routing } = cluster.view(node);
        return moves.length === 0 && routing.every(({ replicas }) => replicas.length === copies);
      });
    await cluster.post(first, "/cluster/replicas", { copies: 5 });
    await reach(first, 5);
    // The meta group's leader survives, so it accepts the change before it notices the failures.
    const leader = cluster.nodes.find(({ process }) =>
      process!.running!.node.hosting.meta()?.replica.isLeader
    )!;
    const dead = cluster.nodes.filter((node) => node !== leader).slice(0, 2);
    const deadIds = dead.map((node) => cluster.view(node).nodeId);
    for (const node of dead) node.crash();
    assertEquals((await cluster.post(leader, "/cluster/replicas", { copies: 3 })).status, 200);
    await reach(leader, 3);
    const holders = cluster.view(leader).routing.flatMap(({ replicas }) => replicas);
    assertEquals(holders.filter((nodeId) => deadIds.includes(nodeId)), []);
  });
});
