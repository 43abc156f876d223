// Tests that a connection's commands take effect in the order sent, whatever their partitions
// (invariants: connection-order, ordered-reads, multi-key-is-atomic).

import { assert, assertEquals } from "@std/assert";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const CLUSTER = { nodes: 3, partitions: 8 };
/** One node's log would order the writes to gathered leaders, even if the connection did not. */
const SPREAD_CLUSTER = { ...CLUSTER, gathersLeaders: false };

/** Returns keys of `count` different partitions. */
const spread = ({ cluster }, count, stem = "k") =>
  range(count).map((i) => cluster.findKey(i + 1, stem));

const isDescending = (values) => values.every((one, i) => i === 0 || +values[i - 1] >= +one);

Deno.test("a pipelined unlock does not overtake the write that it protects", () =>
  withRedisCluster(SPREAD_CLUSTER, async (context) => {
    const { cluster, dial, findKey, locate } = context;
    const balance = "balance";
    const { leader, followers } = locate(balance);
    const lock = findKey("lock", (key) => locate(key).leader === followers[0]);
    // One client's write takes longer than its unlock and the next holder's lock together.
    cluster.network.slow(followers[1].name, leader.name, 30);
    const clients = await Promise.all(cluster.nodes.map((node) => dial(node)));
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
  withRedisCluster(SPREAD_CLUSTER, async (context) => {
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

Deno.test("each plain write of a mixed pipeline has its own event", () =>
  withRedisCluster(CLUSTER, async (context) => {
    const [key, other] = spread(context, 2);
    const client = await context.dial(context.cluster.nodes[0]);
    await using watch = (await context.connect()).watch({ prefix: key });
    await watch.ready;
    const writes = [["SET", key, 1], ["DEL", key], ["SET", key, 2], ["INCR", key]];
    await client.pipeline(writes.flatMap((write) => [write, ["HINCRBY", other, "f", 1]]));
    await client.call("SET", key, "last");
    const seen = [];
    for await (const { type, key: changed, value = type } of watch) {
      if (value === "last") break;
      if (changed === key) seen.push(value);
    }
    assertEquals(seen, ["1", "delete", "2", "3"]);
  }));

Deno.test("a message of a read-only script does not overtake an earlier PUBLISH", () =>
  withRedisCluster(CLUSTER, async ({ cluster, dial }) => {
    const [subscriber, client] = await Promise.all(cluster.nodes.map((node) => dial(node)));
    await subscriber.call("SUBSCRIBE", "news");
    const script = "redis.call('PUBLISH', 'news', 2)";
    await client.pipeline([["PUBLISH", "news", 1], ["EVAL_RO", script, 1, "k"]]);
    assertEquals([(await subscriber.reply())[2], (await subscriber.reply())[2]], ["1", "2"]);
  }));

for (const oneWayMs of [5, 25]) {
  Deno.test(`contended pipelines do not go one by one, ${oneWayMs} ms apart`, async () => {
    const measure = async (connectionCount) => {
      let elapsedMs;
      await withRedisCluster(CLUSTER, async ({ cluster: { network, nodes }, dial }) => {
        for (const from of nodes) {
          for (const to of nodes) network.slow(from.name, to.name, oneWayMs);
        }
        const clients = await Promise.all(range(connectionCount).map((i) => dial(nodes[i % 3])));
        const draw = () => ["LPUSH", `list${Math.floor(12 * Math.random())}`, 1];
        const startMs = performance.now();
        const replies = await Promise.all(clients.map((one) => one.pipeline(range(8).map(draw))));
        elapsedMs = performance.now() - startMs;
        assertEquals(replies.flat().filter((reply) => reply instanceof Error), []);
      });
      return elapsedMs;
    };
    const [fewMs, manyMs] = [await measure(6), await measure(48)];
    assert(manyMs < 4 * fewMs, `${manyMs} ms for 48 connections, ${fewMs} ms for 6`);
  });
}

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
