// Tests what Redis clients that use no sentinel see of a node that is cut off or lags.

import { assertEquals, assertMatch } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

const OPTIONS = { nodes: 3, partitions: 2, redis: true };
const CUT_OFF = /CLUSTERDOWN .*use another node/;

Deno.test("a cut-off node ends every wait, and rejects what would mislead", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const connect = () => RedisUser.connect(cluster, cluster.nodes[0]);
    const [caching, blocked, plain] = [await connect(), await connect(), await connect()];
    await caching.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["GET", "k"]]);
    let unblocked = "";
    blocked.client.call("BLPOP", "jobs", 0).catch((error) => unblocked = error.message);
    await cluster.run(100);
    cluster.network.partition(["n0"], ["n1", "n2"]);
    await cluster.run(4000);
    assertEquals(caching.client.pushes, [["invalidate", null]]);
    assertMatch(unblocked, CUT_OFF);
    for (const request of ["GET k", "BLPOP jobs 0", "PUBLISH news x", "CLUSTER SLOTS"]) {
      assertMatch(await plain.call(...request.split(" ")), CUT_OFF, request);
    }
    for (const channel of ["news", "__keyspace@0__:k"]) {
      const subscriber = await connect();
      await subscriber.call("SUBSCRIBE", channel);
      let isClosed = false;
      subscriber.client.closed.then(() => isClosed = true);
      await cluster.until("the subscriber is turned away", 2000, () => isClosed);
    }
    cluster.network.healAll();
    await cluster.run(5000);
    assertEquals(await plain.call("SET", "k", "v"), "OK");
  });
});

Deno.test("READONLY reads its own writes while the read replica's disk stalls", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const edge = cluster.join("e0", "read-replica");
    await cluster.settle();
    const user = await RedisUser.connect(cluster, edge);
    await user.pipeline([["READONLY"], ["MSET", "a", "old", "b", "old"]]);
    edge.slowSyncs(8000, 1000);
    await user.call("SET", "a", "old");
    await cluster.until("the stall", 10_000, () => !edge.api.ready().ready);
    await user.call("MSET", "a", "new", "b", "new");
    for (let i = 0; i < 200; i++) {
      assertEquals(await user.pipeline([["GET", "a"], ["GET", "b"]]), ["new", "new"]);
      await cluster.run(40);
    }
  });
});

Deno.test("a client that starts tracking at a lagging read replica caches no old value", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const edge = cluster.join("e0", "read-replica");
    await cluster.settle();
    const writer = await RedisUser.connect(cluster, cluster.nodes[0]);
    const user = await RedisUser.connect(cluster, edge);
    edge.slowSyncs(8000, 1000);
    await writer.call("SET", "a", "old");
    await cluster.until("the stall", 10_000, () => !edge.api.ready().ready);
    await writer.call("SET", "a", "new");
    await user.pipeline([["HELLO", 3], ["READONLY"], ["CLIENT", "TRACKING", "ON"]]);
    assertEquals(await user.call("GET", "a"), "new");
  });
});

Deno.test("a node in the majority invalidates caches when it loses a partition", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 5, partitions: 5 }, async (cluster) => {
    const { routing: [{ replicas }], members } = cluster.view(cluster.nodes[0]);
    const minority = members.filter(({ nodeId }) => replicas.slice(0, 2).includes(nodeId))
      .map(({ name }) => name);
    const majority = cluster.nodes.filter(({ name }) => !minority.includes(name));
    const user = await RedisUser.connect(cluster, majority[0]);
    await user.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["GET", "k"]]);
    cluster.network.partition(minority, majority.map(({ name }) => name));
    await cluster.run(10_000);
    assertEquals(user.client.pushes, [["invalidate", null]]);
  });
});

Deno.test("losing the meta group and some partitions ends no subscription and no watch", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 7, partitions: 8 }, async (cluster) => {
    const { partitions: [meta], members } = cluster.view(cluster.nodes[0]);
    const voters = meta.replicas.filter(({ role }) => role === "voter").map(({ nodeId }) => nodeId);
    const lost = members.filter(({ nodeId }) => voters.slice(0, 3).includes(nodeId));
    const isLost = (node) => lost.some(({ name }) => name === node.name);
    const survivors = cluster.nodes.filter((node) => !isLost(node));
    const ended: string[] = [];
    for (const node of survivors) {
      const subscriber = await RedisUser.connect(cluster, node);
      await subscriber.call("SUBSCRIBE", "news");
      subscriber.client.closed.then(() => ended.push(`the subscription at ${node.name}`));
      node.process.incarnation.run(async () => {
        const watch = await node.process.handler(
          new Request(`http://${node.name}:80/watch?prefix=`),
        );
        await Array.fromAsync(watch.body);
        ended.push(`the watch at ${node.name}`);
      });
    }
    await cluster.run(500);
    for (const node of cluster.nodes.filter(isLost)) node.crash();
    await cluster.run(10_000);
    assertEquals(ended, []);
    const publisher = await RedisUser.connect(cluster, survivors[0]);
    assertEquals(await publisher.call("PUBLISH", "news", "x"), survivors.length);
  });
});
