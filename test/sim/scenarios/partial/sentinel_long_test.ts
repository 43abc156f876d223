// Tests that all sentinels name one master, and that their clients leave a node that has failed.

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withCluster, withIdleCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

const OPTIONS = { nodes: 3, partitions: 3, redis: true };
const ASK = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"];

/** Connects to a node, sends one request, and records what happens to the connection afterwards. */
async function observe(cluster: IdleCluster, node, ...request: string[]) {
  const user = await RedisUser.connect(cluster, node);
  await user.call(...request);
  const seen: string[] = [];
  user.client.onMessage = (message) => seen.push((message as string[]).at(-1)!);
  user.client.closed.then(() => seen.push("closed"));
  return seen;
}

/** Returns the master on which the sentinels agree, followed by the other nodes. */
async function findMaster(cluster: IdleCluster, sentinels = cluster.nodes) {
  const names = new Set();
  for (const node of sentinels) {
    names.add(String(await (await RedisUser.connect(cluster, node)).call(...ASK)));
  }
  const master = cluster.nodes.find(({ name }) => names.has(`${name},90`));
  assert(master !== undefined && names.size === 1, [...names].join(" and "));
  return [master, ...cluster.nodes.filter((node) => node !== master)];
}

Deno.test("the master stays while other nodes fail, join and lead, and a former master does not return", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [master, other] = await findMaster(cluster);
    const seen = await observe(cluster, master, "SUBSCRIBE", "+switch-master");
    other.crash();
    await cluster.run(5000);
    other.start();
    cluster.join("a");
    cluster.join("edge", "read-replica");
    await cluster.run(5000);
    await cluster.waitForMoves(60_000);
    assertEquals([(await findMaster(cluster))[0].name, seen], [master.name, []]);

    master.crash();
    await cluster.run(3000);
    const [successor] = await findMaster(cluster, cluster.nodes.filter((node) => node !== master));
    assertNotEquals(successor.name, master.name);
    master.start();
    await cluster.run(20_000);
    assertEquals((await findMaster(cluster))[0].name, successor.name);
  });
});

Deno.test("an isolated master turns its clients away each time, and the others announce one successor", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const other = cluster.nodes.find((node) =>
      cluster.view(node).partitions[0].leaderNodeId !== cluster.view(node).nodeId
    );
    // No client asks the master itself.
    const [master, b, c] = await findMaster(cluster, [other]);
    const seen = [
      await observe(cluster, master, "PING"),
      await observe(cluster, b, "SUBSCRIBE", "+switch-master"),
      await observe(cluster, c, "PSUBSCRIBE", "*"),
    ];
    await cluster.run(1500);
    cluster.network.partition([master.name], [b.name, c.name]);
    await cluster.run(4500);
    const [successor] = await findMaster(cluster, [b, c]);
    const switched = [`mymaster ${master.name} 90 ${successor.name} 90`];
    assertEquals(seen, [["closed"], switched, switched]);
    for (const request of ["HELLO 3", "PING", "AUTH default x", "GET k", ASK.join(" ")]) {
      const { client } = await RedisUser.connect(cluster, master);
      const replies = [];
      client.onMessage = (reply) => replies.push(String(reply?.message ?? reply).split(" ")[0]);
      client.closed.then(() => replies.push("closed"));
      client.send(`${request}\r\n`);
      await cluster.run(1100);
      const first = { G: ["CLUSTERDOWN"], S: ["null"] }[request[0]] ?? [];
      assertEquals(replies, [...first, "closed"], request);
    }
    cluster.network.healAll();
    await cluster.run(10_000);
    assertEquals([seen[1], (await findMaster(cluster))[0].name], [switched, successor.name]);
  });
});

Deno.test("a hanging master's failover is announced under the name that only it was asked for", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [master, b, c] = await findMaster(cluster);
    await observe(cluster, master, "SENTINEL", "MASTER", "cache");
    await observe(cluster, master, "SENTINEL", "MASTER", "mymaster x 0 elsewhere 6379");
    const seen = await observe(cluster, b, "SUBSCRIBE", "+switch-master");
    await cluster.run(4000);
    master.process!.incarnation.pause();
    await cluster.run(4500);
    const [successor] = await findMaster(cluster, [b, c]);
    const change = `${master.name} 90 ${successor.name} 90`;
    assertEquals(seen.toSorted(), [`cache ${change}`, `mymaster ${change}`]);
  });
});

Deno.test("a master that hangs right after naming itself is announced as lost", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const master = cluster.nodes.find((node) =>
      cluster.view(node).partitions[0].leaderNodeId === cluster.view(node).nodeId
    );
    const [, other] = await findMaster(cluster, [master]);
    const seen = await observe(cluster, other, "SUBSCRIBE", "+switch-master");
    master.process!.incarnation.pause();
    await cluster.run(4500);
    assertEquals(seen.map((message) => message.split(" ")[1]), [master.name]);
  });
});

Deno.test("one broken link between the other nodes causes no failover", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [master, b, c] = await findMaster(cluster);
    const seen = [
      await observe(cluster, master, "PING"),
      await observe(cluster, b, "SUBSCRIBE", "+switch-master"),
    ];
    cluster.network.partition([b.name], [c.name]);
    await cluster.run(15_000);
    assertEquals(seen, [[], []]);
  });
});

Deno.test("if the meta group's leader has no Redis port, the sentinels agree on another node", async () => {
  for (const bare of [0, 1, 2]) {
    await withCluster(OPTIONS, async (cluster) => {
      delete cluster.nodes[bare].config.redis;
      cluster.start();
      await cluster.settle();
      await findMaster(cluster, cluster.nodes.toSpliced(bare, 1));
    });
  }
});

Deno.test("a node that could not open its Redis port survives the other sentinels' queries", async () => {
  for (const [bare, blocked] of [[0, 1], [1, 2], [2, 0]]) {
    await withCluster(OPTIONS, async (cluster) => {
      delete cluster.nodes[bare].config.redis;
      const { config } = cluster.nodes[blocked];
      config.redis.plain = config.peer;
      cluster.start();
      await cluster.settle();
      await findMaster(cluster, [cluster.nodes[3 - bare - blocked]]);
      await cluster.run(1000);
    });
  }
});

Deno.test("a cluster without Sentinel clients keeps its plain connections, and announces nothing", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const seen = [];
    for (const node of cluster.nodes) seen.push(await observe(cluster, node, "PING"));
    seen.push(await observe(cluster, cluster.nodes[2], "PSUBSCRIBE", "*"));
    for (const [alone, other] of [["n0", "n1"], ["n1", "n0"]]) {
      cluster.network.partition([alone], [other, "n2"]);
      await cluster.run(6000);
      cluster.network.healAll();
      await cluster.run(4000);
    }
    assertEquals(seen, [[], [], [], []]);
  });
});
