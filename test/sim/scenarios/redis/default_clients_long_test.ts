// Tests what client libraries do by default: share one connection, and send long pipelines.

import { assert, assertEquals, assertLess, assertRejects } from "@std/assert";
import { LIBRARIES_KEY } from "../../../../src/base/library_keys.ts";
import { encodeRequest } from "../../../redis/client.ts";
import { codes } from "../../../redis/contention_harness.ts";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { Incarnation } from "../../world/clock.ts";
import { withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const ANNOUNCE = "redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'news', ARGV[1])";

/** Returns a function that lists the messages so far. */
async function subscribe(client) {
  await client.call("HELLO", 3);
  client.send("SUBSCRIBE news\r\n");
  while (client.pushes.length === 0) await sleep(1);
  return () => client.pushes.slice(1).map(([, , text]) => Number(text));
}

async function measureMs(work) {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

Deno.test("writes, scripts and transactions between messages share a commit, and the messages keep their order", () =>
  withRedisCluster({ nodes: 3, partitions: 4 }, async ({ cluster: { nodes }, dial }) => {
    const [client, listMessages] = [await dial(nodes[0]), await subscribe(await dial(nodes[1]))];
    const toRequests = (i) => [
      ["SET", `k${i}`, 1],
      ["PUBLISH", "news", 4 * i],
      ["EVAL", ANNOUNCE, 1, `n${i}`, 4 * i + 1],
      ["PUBLISH", "news", 4 * i + 2],
      ...[["MULTI"], ["SET", `m${i}`, 1], ["PUBLISH", "news", 4 * i + 3], ["EXEC"]],
    ];
    const oneMs = await measureMs(() => client.pipeline(toRequests(0)));
    const manyMs = await measureMs(() => client.pipeline(range(41).slice(1).flatMap(toRequests)));
    await sleep(100);
    assertEquals(listMessages(), range(4 * 41));
    assertLess(manyMs, 10 * oneMs);
  }));

Deno.test("the messages of scripts reach a restarted node at once", () =>
  withRedisCluster({ nodes: 3, partitions: 1 }, async ({ dial, locate }) => {
    const { leader, followers: [node] } = locate("n");
    const client = await dial(leader);
    let count = 0;
    await using _ = repeat(() =>
      client.call("EVAL", ANNOUNCE, 1, "n", ++count).then(() => sleep(20))
    );
    node.crash();
    await sleep(200);
    node.start();
    await sleep(700);
    const listMessages = await subscribe(await dial(node));
    await sleep(300);
    assertLess(count - listMessages().at(-1), 3);
  }));

Deno.test("a client may send a whole pipeline before it reads, and is disconnected beyond the budget", () =>
  withRedisCluster({ nodes: 1, partitions: 1, memoryMaxBytes: 64 << 20 }, async (scene) => {
    const { network, scheduler } = scene.cluster;
    network.options.splitChance = 0;
    const socket = await network.forNode(new Incarnation(scheduler, "batch")).dial("n0:90", 1000);
    const text = "v".repeat(50_000);
    const request = new TextEncoder().encode(encodeRequest(["ECHO", text]));
    const send = async (count) => {
      for (const _ of range(count)) await socket.write(request);
    };
    await send(80);
    const buffer = new Uint8Array(1 << 16);
    for (let leftBytes = 80 * `$${text.length}\r\n${text}\r\n`.length; leftBytes > 0;) {
      const count = await socket.read(buffer);
      assert(count !== null);
      leftBytes -= count;
    }
    assertLess(await measureMs(() => assertRejects(() => send(4000))), 4000);
  }));

Deno.test("an upload survives a system that is slow to accept its few replies", () =>
  withRedisCluster({ nodes: 1, partitions: 1, memoryMaxBytes: 64 << 20 }, async (scene) => {
    const { network, scheduler } = scene.cluster;
    network.options.splitChance = 0;
    const socket = await network.forNode(new Incarnation(scheduler, "batch")).dial("n0:90", 1000);
    const sockets = Object.getPrototypeOf(socket);
    const { write } = sockets;
    using restore = new DisposableStack();
    restore.defer(() => sockets.write = write);
    // A kernel without memory for sockets blocks even the first write.
    sockets.write = async function (bytes) {
      if (bytes[0] === "+".charCodeAt(0)) await sleep(4000);
      return await write.call(this, bytes);
    };
    const encode = (...words) => new TextEncoder().encode(encodeRequest(words));
    await socket.write(encode("PING"));
    let count;
    socket.read(new Uint8Array(1)).then((read) => count = read, () => count = null);
    const upload = encode("SISMEMBER", "set", "v".repeat(50_000));
    while (count === undefined) await socket.write(upload);
    assertEquals(count, 1);
  }));

Deno.test("a full node gives each pipelined write its own reply, and a delete lets no other in", () =>
  withRedisCluster(
    { nodes: 3, partitions: 1, memoryMaxBytes: 4 << 20 },
    async ({ dial, locate }) => {
      const { leader, followers: [follower] } = locate("k");
      const clients = [await dial(leader), await dial(follower)];
      const value = range(2000).map(() => Math.random().toString(36).slice(2)).join("");
      await clients[0].call("MSET", "job0", 1, "job1", 1, "a0", 1, "b0", 1, "a1", 1, "b1", 1);
      for (let i = 0, rejections = 0; rejections < 30; i++, await sleep(20)) {
        rejections = await clients[0].call("SET", `fill${i}`, value).then(
          () => 0,
          () => rejections + 1,
        );
      }
      for (const [i, client] of clients.entries()) {
        const grow = ["SET", "new", value.slice(0, 500)];
        const replies = await client.pipeline([["DEL", `a${i}`], grow, grow, ["DEL", `b${i}`]]);
        assertEquals(codes(replies), [1, "OOM", "OOM", 1]);
        // Within one request, the two are a consumer's move.
        const move = [["MULTI"], ["DEL", `job${i}`], ["SET", `result${i}`, 1], ["EXEC"]];
        assertEquals((await client.pipeline([grow, ...move])).at(-1), [1, "OK"]);
      }
    },
  ));

Deno.test("no write overtakes a command that has failed for lack of another partition", () =>
  withRedisCluster({ nodes: 5, partitions: 8 }, async ({ dial, findKey, locate }) => {
    const { followers, outsiders: [node] } = locate(LIBRARIES_KEY);
    const tag = findKey("t", (key) => followers.some((one) => locate(key).outsiders.includes(one)));
    const code = "#!lua name=l\nredis.register_function('f', function() return 1 end)";
    await (await dial(node)).call("FUNCTION", "LOAD", code);
    for (const one of followers) one.crash();
    await sleep(2000);
    const failing = [
      [["FCALL", "f", 1, tag]],
      [["FCALL", "f", 0]],
      [["MULTI"], ["FCALL", "f", 1, tag], ["EXEC"]],
      [["FUNCTION", "LOAD", "REPLACE", code]],
      [["EVAL", "return redis.call('DBSIZE')", 1, tag]],
      [["MULTI"], ["KEYS", "*"], ["SET", tag, 1], ["EXEC"]],
    ];
    await Promise.all(failing.map(async (requests, i) => {
      const [client, job] = [await dial(node), `{${tag}}${i}`];
      const replies = await client.pipeline([["SET", job, 1], ...requests, ["DEL", job]]);
      assert(replies.at(-2) instanceof Error, `${requests}`);
      assertEquals([replies[0], await client.call("GET", job)], ["OK", "1"], `${requests}`);
    }));
  }));

Deno.test("a transaction that lists keys is atomic, and WATCH guards it", () =>
  withRedisCluster({ nodes: 5, partitions: 4 }, async ({ cluster: { nodes }, dial }) => {
    const listings = [["DBSIZE"], ["KEYS", "*"], ["SCAN", 0], ["RANDOMKEY"]];
    const clients = await Promise.all(listings.map((_, i) => dial(nodes[i])));
    const exec = async (client, ...requests) =>
      (await client.pipeline([["MULTI"], ...requests, ["EXEC"]])).at(-1);
    await Promise.all(clients.map(async (client, i) => {
      for (let left = 3; left > 0;) {
        const [, count] = await client.pipeline([["WATCH", "n"], ["GET", "n"]]);
        if (await exec(client, listings[i], ["SET", "n", Number(count) + 1]) !== null) left--;
      }
    }));
    assertEquals(await clients[0].call("GETDEL", "n"), "12");
    const sizes = await Promise.all(
      clients.map((client, i) => exec(client, ["DBSIZE"], ["SET", `k${i}`, 1], ["DBSIZE"])),
    );
    assertEquals(sizes.sort(), range(4).map((size) => [size, "OK", size + 1]));
  }));
