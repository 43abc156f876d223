// Tests that CLIENT, tracking redirects and MONITOR reach the connections of all nodes.

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

const OPTIONS = { nodes: 3, partitions: 3, redis: true };

async function connectToAll(cluster: IdleCluster, port?: number) {
  const [users, ids] = [[], []];
  for (const node of cluster.nodes) {
    users.push(await RedisUser.connect(cluster, node, port));
    ids.push(await users.at(-1).call("CLIENT", "ID"));
  }
  return { users, ids };
}

async function listIds(user: RedisUser): Promise<Set<number>> {
  const text = await user.call("CLIENT", "LIST");
  return new Set(Array.from(text.matchAll(/^id=(\d+)/gm), ([, id]) => Number(id)));
}

function observeClose({ client }: RedisUser): () => boolean {
  let isClosed = false;
  client.closed.then(() => isClosed = true);
  return () => isClosed;
}

Deno.test("CLIENT LIST, UNBLOCK and KILL reach every node, but not from the cluster port", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const { users: [a, b, c], ids } = await connectToAll(cluster);
    assertEquals([await listIds(a), new Set(ids).size], [new Set(ids), 3]);
    const blocked = b.send("BLPOP", "jobs", 0);
    await cluster.run(100);
    assertEquals(await a.transaction([["CLIENT", "UNBLOCK", ids[1]]]), [1]);
    await cluster.run(100);
    assertEquals(await blocked, [null]);

    const direct = await RedisUser.connect(cluster, cluster.nodes[0], 91);
    assertEquals(await listIds(direct), new Set([ids[0], await direct.call("CLIENT", "ID")]));
    assertEquals(await direct.call("CLIENT", "KILL", "ID", ids[2]), 0);
    assertMatch(await direct.call("CLIENT", "TRACKING", "ON", "REDIRECT", ids[2]), /not exist/);

    const closed = [a, b, c].map(observeClose);
    assertEquals(await a.call("CLIENT", "KILL", "ID", ids[2]), 1);
    await cluster.run(100);
    assertEquals(closed.map((isClosed) => isClosed()), [false, false, true]);
  });
});

Deno.test("a silent node delays CLIENT LIST briefly, and reuses no ID after a restart", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const { users: [a], ids } = await connectToAll(cluster);
    cluster.network.partition(["n2"], ["n0", "n1"]);
    const startMs = cluster.scheduler.nowMs;
    assertEquals(await listIds(a), new Set(ids.slice(0, 2)));
    assert(cluster.scheduler.nowMs - startMs < 1000);
    cluster.nodes[2].crash();
    cluster.scheduler.schedule(0, () => cluster.nodes[2].start());
    await cluster.run(1000);
    const again = await RedisUser.connect(cluster, cluster.nodes[2]);
    assert(!ids.includes(await again.call("CLIENT", "ID")));
  });
});

/** Connects a reader on n1 that has read `k`, and redirects to a listener on n0. */
async function redirect(cluster: IdleCluster) {
  const { users: [listener, reader, writer], ids } = await connectToAll(cluster);
  await listener.call("SUBSCRIBE", "__redis__:invalidate");
  const invalidated = [];
  listener.client.onMessage = ([, , names]) => invalidated.push(names);
  assertEquals(await reader.call("CLIENT", "TRACKING", "ON", "REDIRECT", ids[0]), "OK");
  await reader.call("GET", "k");
  return { listener, reader, writer, invalidated };
}

Deno.test("invalidations reach another node, until their target disconnects", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const { listener, reader, writer, invalidated } = await redirect(cluster);
    await cluster.run(10_000);
    await writer.call("SET", "k", 1);
    await cluster.run(500);
    assertEquals(invalidated, [["k"]]);
    await reader.call("GET", "k");
    listener.close();
    await cluster.run(10_000);
    await writer.call("SET", "k", 2);
    await cluster.run(500);
    assertEquals((await reader.call("CLIENT", "TRACKINGINFO"))[1], ["on", "broken_redirect"]);
  });
});

Deno.test("a redirect that ends normally invalidates nothing", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const { reader, invalidated } = await redirect(cluster);
    await reader.call("CLIENT", "TRACKING", "OFF");
    await cluster.run(10_000);
    assertEquals(invalidated, []);
  });
});

Deno.test("a lost invalidation is followed by one for all keys", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const { reader, invalidated } = await redirect(cluster);
    // The node drops its broadcasts, as it does to a peer that is behind.
    const { broadcast } = cluster.nodes[1].process.running.node;
    const ask = broadcast.ask;
    broadcast.ask = () => Promise.resolve([]);
    await reader.call("SET", "k", 1);
    await cluster.run(700);
    assertEquals(invalidated, []);
    broadcast.ask = ask;
    await cluster.run(1500);
    assertEquals(invalidated, [null]);
  });
});

Deno.test("if the nodes of a redirect lose each other, the cache is emptied and the reader closed", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const { reader, invalidated } = await redirect(cluster);
    const isClosed = observeClose(reader);
    cluster.network.partition(["n1"], ["n0", "n2"]);
    await cluster.until("an invalidation", 7000, () => invalidated.length > 0);
    assertEquals([invalidated, isClosed()], [[null], true]);
  });
});

Deno.test("MONITOR shows the commands of all nodes once, and on the cluster port its own", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const { users } = await connectToAll(cluster);
    const seen = [[], []];
    for (const [i, port] of [90, 91].entries()) {
      const monitor = await RedisUser.connect(cluster, cluster.nodes[0], port);
      assertEquals(await monitor.call("MONITOR"), "OK");
      monitor.client.onMessage = (line) => seen[i].push(/"GET" "(\d)"/.exec(line)?.[1]);
    }
    for (const pauseMs of [10_000, 100]) {
      for (const [i, user] of users.entries()) await user.call("GET", i);
      await cluster.run(pauseMs);
    }
    assertEquals(seen.map((keys) => keys.sort().join("")), ["001122", "00"]);
  });
});
