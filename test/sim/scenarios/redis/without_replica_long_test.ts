// Tests that commands on large collections give the same results through a node without a replica
// as through the leader, at a similar cost and through a failover.

import { assert, assertEquals, assertLess } from "@std/assert";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { fill, settle, withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const CLUSTER = { nodes: 5, partitions: 2 };
const pad = (i, length) => String(i).padStart(length, "0");

/** Reads so many fields one after another that no excerpt suffices. */
const SUM = `local sum = 0
for _, field in ipairs(ARGV) do sum = sum + redis.call('HGET', KEYS[1], field) end`;
const toFields = (count) => range(count).map((i) => `sku${i * 6 + 3}`);
/** Stores 2,000 prices. By default, they take so much space that the hash is not fetched whole. */
const fillPrices = (client, key, length = 200) =>
  fill(client, "HSET", key, 2000, (i) => [`sku${i}`, pad(100 + i, length)]);

Deno.test("a script that reads 300 fields takes a few round trips, whatever the hash's size", () =>
  withRedisCluster(CLUSTER, async ({ countPeerBytes, dial, locate }) => {
    const { leader, outsiders } = locate("p");
    const [near, far] = [await dial(leader), await dial(outsiders[0])];
    for (const length of [20, 200]) {
      const key = `{p}${length}`;
      await fillPrices(near, key, length);
      const words = ["EVAL", `${SUM} return sum`, 1, key, ...toFields(300)];
      const expected = await near.call(...words);
      const [startMs, before] = [performance.now(), countPeerBytes()];
      assertEquals(await far.call(...words), expected);
      assertLess(performance.now() - startMs, 100);
      assertLess(countPeerBytes() - before, 200_000);
    }
  }));

Deno.test("pops and scripts keep their replies and messages through crashes of the leader", () =>
  withRedisCluster(CLUSTER, async ({ dial, locate }) => {
    const [node] = locate("q").outsiders;
    const [client, subscriber] = [await dial(node), await dial(node)];
    await subscriber.call("SUBSCRIBE", "done");
    await fill(client, "RPUSH", "{q}list", 120, (i) => [pad(i, 3000)]);
    await fill(client, "SADD", "{q}set", 2000, (i) => [pad(i, 200)]);
    await fillPrices(client, "{q}hash");
    const count = `${SUM} redis.call('PUBLISH', 'done', '') return redis.call('INCR', KEYS[2])`;
    const counts = [0, 0, 0];
    const commands = [
      ["LPOP", "{q}list"],
      ["SPOP", "{q}set", 20],
      ["EVAL", count, 2, "{q}hash", "{q}count", ...toFields(10)],
    ];
    const clients = await Promise.all(commands.map(() => dial(node)));
    for (const round of range(6)) {
      const { leader } = locate("q");
      {
        await using running = new AsyncDisposableStack();
        commands.forEach((words, i) =>
          running.use(repeat(() => clients[i].call(...words).then(() => counts[i]++)))
        );
        await sleep(40 + 4 * round);
        leader.crash();
      }
      leader.start();
      await sleep(3000);
    }
    assertEquals(
      await client.pipeline([["LLEN", "{q}list"], ["SCARD", "{q}set"], ["GET", "{q}count"]]),
      [120 - counts[0], 2000 - 20 * counts[1], String(counts[2])],
    );
    await subscriber.call("PING");
    let messageCount = 1;
    while ((await subscriber.reply())[0] === "message") messageCount++;
    assertEquals(messageCount, counts[2]);
  }));

Deno.test("concurrent scripts that run at the leader each take effect once", () =>
  withRedisCluster(CLUSTER, async ({ dial, findKey, locate, partitionOf }) => {
    const clients = await Promise.all(
      [...locate("h").outsiders, ...locate("h").outsiders].map((node) => dial(node)),
    );
    await fillPrices(clients[0], "h");
    for (const key of ["{h}count", findKey("k", (one) => partitionOf(one) !== partitionOf("h"))]) {
      const words = ["EVAL", `${SUM} return redis.call('INCR', KEYS[2])`, 2, "h", key];
      const replies = await Promise.all(
        clients.flatMap((client) => range(10).map(() => client.call(...words, ...toFields(10)))),
      );
      assertEquals(replies.toSorted((a, b) => a - b), range(40).map((i) => i + 1));
    }
  }));

Deno.test("a watched key and a script's error have their usual effects at the leader", () =>
  withRedisCluster(CLUSTER, async ({ dial, locate }) => {
    const [client, other] = await Promise.all(locate("h").outsiders.map((node) => dial(node)));
    await fillPrices(client, "h");
    const failing = `${SUM} redis.call('INCR', KEYS[2]) return redis.error_reply('NO luck')`;
    assertEquals(await settle(client.call("EVAL", failing, 2, "h", "{h}n", ...toFields(10))), "NO");
    for (const [isTouched, expected] of [[true, null], [false, 2]]) {
      await client.call("WATCH", "{h}w");
      if (isTouched) await other.call("SET", "{h}w", 1);
      const replies = await client.pipeline([
        ["MULTI"],
        ["EVAL", SUM, 1, "h", ...toFields(10)],
        ["INCR", "{h}n"],
        ["EXEC"],
      ]);
      assertEquals(replies.at(-1)?.at(-1) ?? null, expected);
    }
  }));

Deno.test("commands and garbage collection need no Redis port on the nodes with a replica", () =>
  withRedisCluster(CLUSTER, async ({ countPeerBytes, dial, locate, restart }) => {
    const { leader, followers, outsiders } = locate("z");
    for (const node of [leader, ...followers]) await restart(node, { redis: undefined });
    const client = await dial(outsiders[0]);
    const count = 12_000;
    await fill(client, "ZADD", "z", count, (i) => [i, pad(i * 7919 % count, 36)]);
    assertEquals((await client.call("ZRANGE", "z", 0, 4999)).length, 5000);
    await sleep(1000);
    const before = countPeerBytes();
    assertEquals(await client.call("ZREMRANGEBYSCORE", "z", "-inf", 5999), 6000);
    await sleep(3000);
    assertLess(countPeerBytes() - before, 1e6);
    const { api } = locate("z").leader;
    const lists = api.applied(api.partitionOf("z")).lists("z");
    assertEquals(lists.map(({ size }) => size), [6000, 6000]);
  }));

Deno.test("random members are drawn evenly, alone, in a transaction and in a script", () =>
  withRedisCluster(CLUSTER, async ({ dial, locate }) => {
    const client = await dial(locate("s").outsiders[0]);
    await fill(client, "SADD", "s", 100, (i) => [pad(i, 200)]);
    const draw = "redis.call('SRANDMEMBER', KEYS[1])";
    const ways = [
      async () => [await client.call("SRANDMEMBER", "s"), await client.call("SRANDMEMBER", "s")],
      async () =>
        (await client.pipeline([["MULTI"], ["SRANDMEMBER", "s"], ["SRANDMEMBER", "s"], ["EXEC"]]))
          .at(-1),
      () => client.call("EVAL", `return {${draw}, ${draw}}`, 1, "s"),
    ];
    const pairs = [];
    for (const drawPair of ways) {
      const own = [];
      while (own.length < 150) own.push((await drawPair()).map(Number));
      assertLess(own.filter(([a, b]) => a === b).length, 10);
      pairs.push(...own);
    }
    // The ends are in every excerpt. They get 72 of 900 even draws, with a deviation of 8.
    const endCount = pairs.flat().filter((index) => index < 4 || index >= 96).length;
    assert(endCount > 42 && endCount < 102, `${endCount} draws at the ends`);
  }));

Deno.test("a repeated read of a field sees every write, and another type under the key", () =>
  withRedisCluster(CLUSTER, async ({ dial, locate }) => {
    const { leader, outsiders } = locate("h");
    const [near, far] = [await dial(leader), await dial(outsiders[0])];
    await fillPrices(near, "h", 20);
    for (const i of range(5)) {
      await near.call("HSET", "h", "sku0", i, "sku1000", i);
      assertEquals(await far.call("HMGET", "h", "sku0", "sku1000"), [`${i}`, `${i}`]);
    }
    await near.call("SET", "h", "text");
    assertEquals(await settle(far.call("HGET", "h", "sku0")), "WRONGTYPE");
    await near.call("DEL", "h");
    assertEquals(await far.call("HGET", "h", "sku0"), null);
  }));
