// Tests cross-partition Redis commands on large collections.

import { assert, assertEquals } from "@std/assert";
import { REDIS_LONG_GRACE_MS } from "../../../../src/base/limits.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

/** Returns a key for each partition, with the nodes that have a replica of it. */
function keysByPartition(cluster: IdleCluster): { key: string; replicas: readonly string[] }[] {
  const { api } = cluster.nodes[0];
  return api.cluster().routing.map(({ partition, replicas }) => ({
    key: cluster.findKey(partition),
    replicas,
  }));
}

function members(count: number, from = 0): string[] {
  return Array.from({ length: count }, (_, i) => String(from + i).padStart(100, "0"));
}

Deno.test("every node can move, combine and rename collections whose partitions share no node", async () => {
  await withIdleCluster({ nodes: 7, partitions: 7, redis: true, seed: 1 }, async (cluster) => {
    const homes = keysByPartition(cluster);
    const [[a, b]] = homes.flatMap((one) =>
      homes.filter(({ replicas }) => !replicas.some((node) => one.replicas.includes(node)))
        .map((other) => [`{${one.key}}`, `{${other.key}}`])
    );
    const users: RedisUser[] = [];
    for (const node of cluster.nodes) users.push(await RedisUser.connect(cluster, node));
    const jobs = members(12_000);
    await users[0].pipeline([
      ["RPUSH", `${a}list`, ...jobs],
      ["RPUSH", `${b}list`, ...jobs],
      ["SADD", `${a}set`, ...members(300), ...members(12_000, 20_000)],
      ["SADD", `${b}set`, ...members(12_000, 100)],
    ]);
    const unnamed = `return redis.call('LLEN', '${a}list') + redis.call('LLEN', '${b}list')`;
    for (const [i, user] of users.entries()) {
      const replies = await user.pipeline([
        ["LMOVE", `${a}list`, `${b}list`, "LEFT", "RIGHT"],
        ["EVAL", unnamed, 0],
        ["SINTERSTORE", `${a}both`, `${a}set`, `${b}set`],
        ["RENAME", `${a}both`, `${b}both`],
        ["COPY", `${b}both`, `${a}copy`, "REPLACE"],
        ["SMOVE", `${a}copy`, `${b}both`, jobs[100]],
        ["SCARD", `${a}copy`],
      ]);
      assertEquals(replies, [jobs[i], 24_000, 200, "OK", 1, 1, 199], cluster.nodes[i].name);
    }
    assertEquals(await users[0].call("RENAME", `${a}list`, `${b}rest`), "OK");
    assertEquals(await users[1].call("LRANGE", `${b}rest`, 0, -1), jobs.slice(users.length));
    assertEquals(await users[2].call("EXISTS", `${a}list`), 0);
  });
});

Deno.test("LMOVE across partitions succeeds or returns TRYAGAIN under concurrent pushes", () =>
  withIdleCluster({ nodes: 3, partitions: 2, redis: true, seed: 1 }, async (cluster) => {
    const [{ key: from }, { key: to }] = keysByPartition(cluster);
    const producer = await RedisUser.connect(cluster, cluster.nodes[0]);
    const jobs = members(12_000);
    await producer.call("RPUSH", from, ...jobs);
    const stop = producer.repeat(["RPUSH", from, "job"], 7);
    for (const node of cluster.nodes) {
      const worker = await RedisUser.connect(cluster, node);
      for (let i = 0; i < 20; i++) {
        const reply = await worker.call("LMOVE", from, to, "LEFT", "RIGHT");
        if (!String(reply).startsWith("error: TRYAGAIN")) assertEquals(reply, jobs.shift());
      }
    }
    stop();
    assert(jobs.length < 12_000 - 30, "most moves must succeed");
  }));

Deno.test("LMOVE across partitions appends to a large collection that has shrunk", () =>
  withIdleCluster({ nodes: 3, partitions: 2, redis: true, seed: 1 }, async (cluster) => {
    const [{ key: from }, { key: to }] = keysByPartition(cluster);
    const user = await RedisUser.connect(cluster, cluster.nodes[0]);
    await user.pipeline([["RPUSH", from, "job"], ["RPUSH", to, ...members(300)]]);
    await user.call("LTRIM", to, 0, 49);
    assertEquals(await user.call("LMOVE", from, to, "LEFT", "RIGHT"), "job");
    assertEquals(await user.call("LRANGE", to, 0, -1), [...members(50), "job"]);
  }));

Deno.test("a forwarded EXEC runs its connection commands on the connection's node", () =>
  withIdleCluster({ nodes: 4, partitions: 1, redis: true, seed: 1 }, async (cluster) => {
    const owner = await RedisUser.connect(cluster, cluster.nodes[0]);
    await owner.call("RPUSH", "list", ...members(3000));
    await owner.pipeline([["SELECT", 3], ["SET", "where", "three"], ["SELECT", 0]]);
    for (const [i, node] of cluster.nodes.entries()) {
      const user = await RedisUser.connect(cluster, node);
      await user.call("CLIENT", "SETNAME", node.name);
      // The search needs more items than an excerpt has.
      const requests = [
        ["RPUSH", "list", "a"],
        ["LPOS", "list", "z"],
        ["CLIENT", "GETNAME"],
        ["SELECT", 3],
      ];
      await user.call("WATCH", "list");
      await owner.call("RPUSH", "list", "b");
      assertEquals(await user.transaction(requests), null, node.name);
      assertEquals(await user.call("GET", "where"), null, node.name);
      assertEquals(await user.transaction(requests), [3002 + 2 * i, null, node.name, "OK"]);
      assertEquals(await user.call("GET", "where"), "three", node.name);
    }
  }));

Deno.test("every node runs all parts of an EXEC that changes a large collection and lists keys", () =>
  withIdleCluster({ nodes: 4, partitions: 1, redis: true, seed: 1 }, async (cluster) => {
    const owner = await RedisUser.connect(cluster, cluster.nodes[0]);
    await owner.call("RPUSH", "list", ...members(12_000));
    const push = ["RPUSH", "list", "a"];
    for (const [i, node] of cluster.nodes.entries()) {
      const user = await RedisUser.connect(cluster, node);
      const replies = await user.transaction([push, ["KEYS", "*"], push, push]);
      assertEquals(replies, [12_001 + 3 * i, ["list"], 12_002 + 3 * i, 12_003 + 3 * i], node.name);
    }
  }));

for (const end of ["CLIENT KILL", "a disconnect"]) {
  Deno.test(`${end} ends a long script that was forwarded to another node`, async () => {
    await withIdleCluster({ nodes: 4, partitions: 1, redis: true, seed: 1 }, async (cluster) => {
      const { api } = cluster.nodes[0];
      const node = cluster.nodes.find((node) =>
        node.api.applied(api.partitionOf("list")) === undefined
      )!;
      const runner = await RedisUser.connect(cluster, node);
      const admin = await RedisUser.connect(cluster, node);
      await admin.call("RPUSH", "list", ...members(12_000));
      const id = await runner.call("CLIENT", "ID") as number;
      // Each listing takes a round trip, so the script lasts without using much CPU time.
      const script = `redis.call('LRANGE', KEYS[1], 0, 3000)
        redis.call('RPUSH', KEYS[1], 'last')
        local untilS = redis.call('TIME')[1] + ARGV[1]
        repeat redis.call('KEYS', 'none') until redis.call('TIME')[1] + 0 > untilS`;
      const graceMs = end === "CLIENT KILL" ? 0 : REDIS_LONG_GRACE_MS;
      runner.send("EVAL", script, 1, "list", graceMs / 1000 + 2);
      await cluster.run(200);
      if (end === "CLIENT KILL") assertEquals(await admin.call("CLIENT", "KILL", "ID", id), 1);
      else runner.close();
      await cluster.run(graceMs + 4000);
      assertEquals(await admin.call("LLEN", "list"), 12_000);
      await admin.call("EVAL", script, 1, "list", 0);
      assertEquals(await admin.call("LLEN", "list"), 12_001);
    });
  });
}

Deno.test("INCR reports the type that it met, although another client replaces the key", () =>
  withIdleCluster({ nodes: 3, partitions: 1, redis: true, seed: 1 }, async (cluster) => {
    const [writer, user] = [
      await RedisUser.connect(cluster, cluster.nodes[0]),
      await RedisUser.connect(cluster, cluster.nodes[1]),
    ];
    await writer.call("SET", "key", "1");
    const other = await RedisUser.connect(cluster, cluster.nodes[2]);
    const stops = [writer.repeat(["DEL", "key"], 3), other.repeat(["RPUSH", "key", "a"], 2)];
    const errors = new Set<string>();
    for (let i = 0; i < 100; i++) {
      const reply = await user.call("INCR", "key");
      if (typeof reply === "string") errors.add(reply.split(" ")[1]);
    }
    for (const stop of stops) stop();
    assertEquals([...errors], ["WRONGTYPE"]);
  }));
