// Tests that a connection's commands take effect in the order sent, whatever their partitions
// (invariants: connection-order, ordered-reads, multi-key-is-atomic).

import { assert, assertEquals } from "@std/assert";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { range, withRedisCluster } from "./placement.ts";

const CLUSTER = { nodes: 3, partitions: 8 };

/** Returns keys of `count` different partitions. */
const spread = ({ findKey, partitionOf }, count, stem = "k") =>
  range(count).map((i) => findKey(stem, (key) => partitionOf(key) === i + 1));

const isDescending = (values) => values.every((one, i) => i === 0 || +values[i - 1] >= +one);

Deno.test("a pipelined unlock does not overtake the write that it protects", () =>
  withRedisCluster(CLUSTER, async (context) => {
    const [balance, lock] = spread(context, 2);
    const clients = await Promise.all(context.cluster.nodes.map((node) => context.dial(node)));
    await Promise.all(clients.map(async (client) => {
      for (const _ of range(25)) {
        while (await client.call("SET", lock, 1, "NX") === null) await sleep(1);
        const next = Number(await client.call("GET", balance)) + 1;
        await client.pipeline([["SET", balance, next], ["DEL", lock]]);
      }
    }));
    assertEquals(await clients[0].call("GET", balance), "75");
  }));

for (const keyCount of [2, 6]) {
  for (const [write, read] of [["SET", "GET"], ["INCR", "GET"], ["RPUSH", "LLEN"]]) {
    Deno.test(`pipelines of ${keyCount} ${write}s and ${read}s keep their order`, () =>
      withRedisCluster({ nodes: 5, partitions: 8 }, async (context) => {
        const keys = spread(context, keyCount);
        const [writer, ...readers] = await Promise.all(
          context.cluster.nodes.slice(0, 3).map((node) => context.dial(node)),
        );
        const seen = new Set();
        await using _ = repeat(() =>
          Promise.all(readers.map(async (reader) => {
            // The last key is written last and read first, so no earlier key can be behind it.
            const values = await reader.pipeline(keys.toReversed().map((key) => [read, key]));
            assert(isDescending(values.toReversed()), `${values}`);
            seen.add(values[0]);
          }))
        );
        for (let round = 1; round <= 40; round++) {
          const value = write === "INCR" ? [] : [round];
          const replies = await writer.pipeline(keys.map((key) => [write, key, ...value]));
          assertEquals(replies, keys.map(() => write === "SET" ? "OK" : round));
        }
        assert(seen.size > 3, "the readers made no progress");
      }));
  }
}

Deno.test("concurrent MSETs leave no mixture", () =>
  withRedisCluster(CLUSTER, async (context) => {
    const keys = spread(context, 4);
    const clients = await Promise.all(context.cluster.nodes.map((node) => context.dial(node)));
    for (const round of range(15)) {
      await Promise.all(
        clients.map((client, i) =>
          client.call("MSET", ...keys.flatMap((key) => [key, `${round}.${i}`]))
        ),
      );
      assertEquals(new Set(await clients[0].call("MGET", ...keys)).size, 1);
    }
  }));

Deno.test("no pipeline is refused for contention or size", () =>
  withRedisCluster(CLUSTER, async (context) => {
    const keys = spread(context, 6);
    const clients = await Promise.all(
      range(9).map((i) => context.dial(context.cluster.nodes[i % 3])),
    );
    const replies = await Promise.all(
      clients.map((client) => client.pipeline(range(60).map((i) => ["INCR", keys[i % 6]]))),
    );
    assertEquals(replies.flat().filter((reply) => reply instanceof Error), []);
    assertEquals(await clients[0].call("MGET", ...keys), keys.map(() => "90"));
    const large = range(24).map((i) => ["SET", `large${i}`, "v".repeat(500_000)]);
    const many = range(3000).map((i) => ["SET", `small${i}`, i]);
    assertEquals(new Set(await clients[0].pipeline([...large, ...many])), new Set(["OK"]));
    assertEquals(await clients[0].call("DBSIZE"), 3030);
  }));

Deno.test("a command's own error does not affect the rest of its pipeline", () =>
  withRedisCluster(CLUSTER, async (context) => {
    const [a, b, c, d] = spread(context, 4);
    const client = await context.dial(context.cluster.nodes[0]);
    const replies = await client.pipeline([
      ["SET", a, "text"],
      ["RPUSH", b, 1],
      ["INCR", a],
      ["SET", c, 1],
      ["GET", b],
      ["INCR", d],
      ["GET", c],
    ]);
    assertEquals(
      replies.map((reply) => reply instanceof Error ? reply.message.split(" ")[0] : reply),
      ["OK", 1, "ERR", "OK", "WRONGTYPE", 1, "1"],
    );
  }));

for (const redisPipelines of ["ordered", "unordered"]) {
  Deno.test(`${redisPipelines} pipelines work beside a partition without a majority`, () =>
    withRedisCluster({ nodes: 5, partitions: 8 }, async (context) => {
      const { cluster, locate, restart, dial } = context;
      const all = spread(context, 8);
      const [lost] = all;
      const own = locate(lost).outsiders[0];
      await restart(own, { redisPipelines });
      const hostsOf = (key) => cluster.nodes.filter((one) => !locate(key).outsiders.includes(one));
      const victims = hostsOf(lost).slice(0, 2);
      const healthy = all.filter((key) => !victims.every((one) => hostsOf(key).includes(one)));
      assert(healthy.length > 2);
      for (const victim of victims) victim.crash();
      await sleep(8000);
      const client = await dial(own);
      const replies = await client.pipeline([lost, ...healthy].map((key) => ["SET", key, 1]));
      assert(replies[0] instanceof Error);
      await sleep(1000);
      const later = await client.pipeline(
        healthy.flatMap((key) => [["SET", key, 2], ["GET", key]]),
      );
      assertEquals(later, healthy.flatMap(() => ["OK", "2"]));
    }));
}
