// Tests that a cluster keeps serving behind a broken link or a stalled disk.

import { assertEquals } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import { changeMap, findUnserved, keysOf, nodeOf, writeFor } from "./requests.ts";

Deno.test("leaders gather on the node that has all its links, and spread again after healing", async () => {
  await withIdleCluster({ nodes: 3, partitions: 6, gathersLeaders: false }, async (cluster) => {
    await cluster.post(cluster.nodes[0], "/cluster/partitions/0/transfer", { to: "n0" });
    await cluster.run(15_000);
    assertEquals(cluster.findLeader(0)!.name, "n0");
    cluster.network.partition(["n0"], ["n1"]);
    await writeFor(cluster, 3000);
    for (const node of cluster.nodes) {
      assertEquals(await findUnserved(cluster, node, [0, 1, 2, 3, 4, 5, 6]), []);
    }
    await writeFor(cluster, 5000);
    const elections = () => cluster.nodes.map((node) => nodeOf(node).meters.electionsWon);
    const before = elections();
    await writeFor(cluster, 20_000);
    assertEquals([cluster.leaderCounts(), elections()], [{ n0: 0, n1: 0, n2: 6 }, before]);
    assertEquals(cluster.findLeader(0)!.name, "n2");
    cluster.network.healAll();
    await cluster.run(15_000);
    assertEquals(cluster.leaderCounts(), { n0: 2, n1: 2, n2: 2 });
  });
});

Deno.test("a node with one link left serves watches, Redis and Pub/Sub for all partitions", async () => {
  await withIdleCluster({ nodes: 5, partitions: 8, redis: true }, async (cluster) => {
    const [edge, , far] = cluster.nodes;
    cluster.network.partition(["n0"], ["n2", "n3", "n4"]);
    await cluster.run(4000);
    let events = "";
    const { body } = await cluster.fetch(edge, "/watch?prefix=k");
    const write = (chunk: Uint8Array) => void (events += new TextDecoder().decode(chunk));
    body!.pipeTo(new WritableStream({ write }));
    await cluster.run(500);
    const [near, distant] = [
      await RedisUser.connect(cluster, edge),
      await RedisUser.connect(cluster, far),
    ];
    const keys = [...keysOf(cluster).values()];
    assertEquals(await distant.call("MSET", ...keys.flatMap((key) => [key, 1])), "OK");
    assertEquals(await near.transaction(keys.map((key) => ["INCR", key])), keys.map(() => 2));
    const hasAll = () => keys.every((key) => events.split(`"key":"${key}"`).length === 3);
    await cluster.until("the watch has every change", 2000, hasAll);
    await distant.call("SUBSCRIBE", "news");
    assertEquals(await near.call("PUBLISH", "news", "hello"), 1);
  });
});

Deno.test("leaders stay where they are when an unrelated node fails", async () => {
  await withIdleCluster({ nodes: 3, partitions: 6 }, async (cluster) => {
    await cluster.run(15_000);
    const led = () =>
      cluster.replicas(cluster.nodes.slice(1)).filter(({ replica }) => replica.isLeader);
    const before = led().map(({ replica }) => [replica, replica.term] as const);
    cluster.nodes[0].powerCut(true);
    await cluster.run(4500);
    assertEquals(before.filter(([replica, term]) => replica.term !== term).length, 0);
  });
});

Deno.test("a meta leader with a stalled disk hands over, and is unready until the disk recovers", async () => {
  await withIdleCluster({ nodes: 3, partitions: 6, redis: true }, async (cluster) => {
    const victim = cluster.findLeader(0)!;
    const other = cluster.nodes.find((node) => node !== victim)!;
    victim.slowSyncs(20_000, 1000);
    await writeFor(cluster, 8000);
    assertEquals(
      [cluster.leaderCounts()[victim.name], cluster.findLeader(0)! === victim],
      [0, false],
    );
    assertEquals(await changeMap(cluster, other), 200);
    const { ready, reason } = nodeOf(victim).api.ready();
    assertEquals([ready, reason], [false, "the disk is stalled"]);
    const user = await RedisUser.connect(cluster, victim);
    const fields = Array.from({ length: 4000 }, (_, i) => `field-number-${i}`);
    const requests = [
      ["SADD", "s", ...fields],
      ["SADD", "s", "x"],
      ["SPOP", "s", 0],
      ["SCARD", "s"],
    ];
    assertEquals(await user.pipeline(requests), [4000, 1, [], 4001], "it still serves Redis");
    await cluster.until("the node is ready", 15_000, () => nodeOf(victim).api.ready().ready);
  });
});
