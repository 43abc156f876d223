// Tests how a follower offloads the commands on contended keys to the leader.

import { assert, assertEquals } from "@std/assert";
import { REDIS_CONTENDED_MS } from "../../src/base/limits.ts";
import { failureOf } from "../http/fake_node.ts";
import { replies } from "./client.ts";
import { codes, Follower, waitFor } from "./contention_harness.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";

async function openContended() {
  const leader = await TestRedisServer.open({ clock: new ManualClock() });
  const follower = await Follower.open(leader);
  const client = await follower.server.client();
  await follower.contend(client, "contended", "l", "m", "big");
  const dispose = async () => {
    await follower[Symbol.asyncDispose]();
    await leader[Symbol.asyncDispose]();
  };
  return { leader, follower, client, [Symbol.asyncDispose]: dispose };
}

Deno.test("a follower offloads writes after conflicts, and stops when the time is over", async () => {
  await using test = await openContended();
  const { follower, client } = test;
  assertEquals(await replies(client, "rpush l a", "llen l", "llen contended"), [1, 1, 1]);
  assertEquals(follower.sentCount, 1);
  follower.clock.advanceSync(REDIS_CONTENDED_MS);
  assertEquals(await client.call("RPUSH", "l", "b"), 2);
  assertEquals(follower.sentCount, 1);
});

Deno.test("commands on unrelated keys stay on their node, even from a batch that conflicts", async () => {
  await using test = await openContended();
  const { leader, follower, client } = test;
  const [rival, other] = [await leader.client(), await follower.server.client()];
  const write = leader.node.write.bind(leader.node);
  let rivalries = 2;
  let isRival = false;
  leader.node.write = async (...all) => {
    if (!isRival && rivalries-- > 0) {
      isRival = true;
      await rival.call("RPUSH", "hot", "r");
      isRival = false;
    }
    return await write(...all);
  };
  assertEquals(await replies(client, "rpush hot a", "rpush calm a"), [3, 1]);
  assertEquals(await other.call("RPUSH", "calm", "b"), 2);
  assertEquals(follower.sentCount, 1);
});

Deno.test("an offloaded script that needs many slices runs on its own node, once", async () => {
  await using test = await openContended();
  const script = "for i = 1, 3000 do redis.call('INCR', KEYS[1]) end";
  await test.client.call("EVAL", script, 1, "m");
  assertEquals([await test.client.call("GET", "m"), test.follower.sentCount], ["3000", 1]);
});

Deno.test("a script that must be forwarded and needs many slices is sent again", async () => {
  await using test = await openContended();
  const { follower, client } = test;
  const local = await test.leader.client();
  for (let i = 0; i < 3; i++) await local.call("RPUSH", "large", "x".repeat(500_000));
  const script = "for i = 1, 5000 do redis.call('RPUSH', KEYS[1], i) end";
  await client.call("EVAL", script, 1, "large");
  assertEquals([await local.call("LLEN", "large"), follower.sentCount], [5003, 2]);
});

Deno.test("a command that waits for its turn at the leader returns to its node, and runs once", async () => {
  await using test = await openContended();
  const { leader: { node }, follower, client } = test;
  const [write, reserve] = [node.write.bind(node), node.reserve.bind(node)];
  const turn = Promise.withResolvers<void>();
  node.write = () => {
    node.write = write;
    return Promise.resolve(failureOf("busy", "none", { keys: ["l"], isReserved: true }));
  };
  node.reserve = () => turn.promise.then(reserve);
  assertEquals([await client.call("RPUSH", "l", "a"), follower.sentCount], [1, 1]);
  turn.resolve();
  await waitFor(() => test.leader.door.dispatcher.contendedKeyCount === 0);
  assertEquals(await client.call("LLEN", "l"), 1);
});

Deno.test("a pipeline travels whole, and keeps its sequence", async () => {
  await using test = await openContended();
  const { follower, client } = test;
  follower.clock.advanceSync(REDIS_CONTENDED_MS);
  follower.provoke();
  assertEquals(
    await replies(client, "del l", "rpush l a", "llen l", "del l", "rpush l b c", "lrange l 0 -1"),
    [0, 1, 1, 1, 2, ["b", "c"]],
  );
  assertEquals(follower.sentCount, 1);
});

Deno.test("each connection has one message at the leader, and connections do not wait for each other", async () => {
  await using test = await openContended();
  const { follower, client } = test;
  const other = await follower.server.client();
  const gate = Promise.withResolvers<void>();
  follower.transport = (deliver) =>
    follower.sentCount === 1 ? gate.promise.then(deliver) : deliver();
  const held = replies(client, "rpush l a", "rpush l b");
  await waitFor(() => follower.sentCount > 0);
  assertEquals(await other.call("RPUSH", "l", "other"), 1);
  assertEquals(follower.sentCount, 2);
  gate.resolve();
  assertEquals(await held, [2, 3]);
});

Deno.test("a command runs once and gets its reply, whether its request or its response is lost", async () => {
  for (const isDelivered of [true, false]) {
    await using test = await openContended();
    const { follower, client } = test;
    let deliverLate;
    follower.transport = async (deliver) => {
      if (follower.sentCount > 1) return await deliver();
      if (isDelivered) await deliver();
      deliverLate = deliver;
      return failureOf("unavailable", "unknown");
    };
    assertEquals(await replies(client, "rpush l a", "rpush l b", "lpop l"), [1, 2, "a"]);
    await deliverLate();
    assertEquals(await client.call("LRANGE", "l", 0, -1), ["b"]);
  }
});

Deno.test("a pipeline goes to the leader in one message, and each command has its own reply", async () => {
  await using test = await openContended();
  const { leader, follower, client } = test;
  const watcher = await leader.client();
  await replies(watcher, "watch l");
  await client.call("HELLO", 3);
  const requests = ["rpush l a", "hset l f v", "multi", "lpop l", "hset m f 1", "exec", "lpop l"];
  const expected = [1, "WRONGTYPE", "OK", "QUEUED", "QUEUED", ["a", 1], null];
  assertEquals(codes(await client.pipeline(requests.map((line) => line.split(" ")))), expected);
  assertEquals(follower.sentCount, 1);
  assertEquals((await replies(watcher, "multi", "set other 1", "exec")).at(-1), null);
});

Deno.test("a leader that declines a command declines its successors too", async () => {
  await using test = await openContended();
  const push = (item) => `redis.call('RPUSH', KEYS[1], '${item}')`;
  await test.client.pipeline([
    ["RPUSH", "l", "a"],
    ["EVAL", `${push("b")} redis.call('PUBLISH', 'news', 'x')`, 1, "l"],
    ["RPUSH", "l", "c"],
  ]);
  await test.client.pipeline([
    ["EVAL", `for i = 1, 3000 do redis.call('PING') end ${push("d")}`, 1, "l"],
    ["RPUSH", "l", "e"],
  ]);
  assertEquals(await test.client.call("LRANGE", "l", 0, -1), [..."abcde"]);
  assertEquals(test.follower.sentCount, 2);
});

Deno.test("no offloaded command runs again after an unknown outcome at the leader", async () => {
  await using test = await openContended();
  const { leader: { node }, client } = test;
  const write = node.write.bind(node);
  node.write = async (...all) => {
    node.write = write;
    return await write(...all), failureOf("overloaded", "unknown");
  };
  const pushes = await client.pipeline([["RPUSH", "l", "a"], ["RPUSH", "l", "b"]]);
  assertEquals([codes(pushes), await client.call("LLEN", "l")], [[1, 2], 2]);
});

Deno.test("commands run locally if the leader's node has no Redis frontend", async () => {
  await using test = await openContended();
  test.follower.transport = () => Promise.resolve(failureOf("unavailable"));
  assertEquals(await replies(test.client, "rpush l a", "rpush l b", "lpop l"), [1, 2, "a"]);
  assertEquals(test.follower.sentCount, 1);
});

Deno.test("scripts, transactions, subcommands and blocking commands are offloaded with their database", async () => {
  await using test = await openContended();
  const { leader, follower, client } = test;
  const load = ["SCRIPT", "LOAD", "return redis.call('RPUSH', KEYS[1], 's')"];
  const digest = await client.call(...load);
  await (await leader.client()).call(...load);
  await client.call("SELECT", 3);
  await follower.contend(client, "contended", "l", "x", "empty");
  assertEquals(await client.call("EVALSHA", String(digest), 1, "l"), 1);
  assertEquals((await replies(client, "multi", "rpush l m", "llen l", "exec")).at(-1), [2, 2]);
  assertEquals(await client.call("BLPOP", "l", 0), ["l", "s"]);
  assertEquals(await client.call("XGROUP", "CREATE", "x", "g", "$", "MKSTREAM"), "OK");
  assertEquals(follower.sentCount, 4);
  const blocked = client.call("BLPOP", "empty", 0);
  await waitFor(() => follower.sentCount > 4);
  const local = await leader.client();
  assertEquals(
    await replies(local, "exists l", "select 3", "lrange l 0 -1", "rpush empty e"),
    [0, "OK", ["m"], 1],
  );
  assertEquals(await blocked, ["empty", "e"]);
});

Deno.test("a script that the leader cannot get runs on its own node", async () => {
  await using test = await openContended();
  const digest = await test.client.call("SCRIPT", "LOAD", "return redis.call('RPUSH', KEYS[1], 1)");
  const requests = [["EVALSHA", digest, 1, "l"], ["RPUSH", "l", 2]];
  assertEquals([await test.client.pipeline(requests), test.follower.sentCount], [[1, 2], 1]);
});

Deno.test("an offloaded transaction is aborted by a watched key", async () => {
  await using test = await openContended();
  const { leader, follower, client } = test;
  const local = await leader.client();
  await client.call("WATCH", "contended");
  follower.transport = async (deliver) => (await local.call("LPUSH", "contended", "y"), deliver());
  assertEquals((await replies(client, "multi", "rpush l a", "exec")).at(-1), null);
  assertEquals([follower.sentCount, await local.call("EXISTS", "l")], [1, 0]);
});

Deno.test("commands that use the state of their connection or node run there, once", async () => {
  await using test = await openContended();
  const { follower, client } = test;
  await replies(client, "multi", "rpush l a", "select 2", "exec");
  assertEquals(await replies(client, "llen l", "select 0", "llen l"), [0, "OK", 1]);
  const parts = await replies(client, "multi", "rpush l b", "keys l", "rpush l c", "exec");
  assertEquals(parts.at(-1), [2, ["l"], 3]);
  assertEquals(follower.sentCount, 0);
});

Deno.test("the messages of an offloaded script are published by its own node, once", async () => {
  await using test = await openContended();
  const { follower, client } = test;
  const subscriber = await follower.server.client();
  await subscriber.call("SUBSCRIBE", "news");
  const script = "redis.call('PUBLISH', 'news', 'x') return redis.call('RPUSH', KEYS[1], 'a')";
  assertEquals([await client.call("EVAL", script, 1, "l"), follower.sentCount], [1, 1]);
  await client.call("PUBLISH", "news", "y");
  assertEquals([(await subscriber.reply())[2], (await subscriber.reply())[2]], ["x", "y"]);
});

Deno.test("a command whose reply is too long to forward takes effect locally, once", async () => {
  await using test = await openContended();
  await test.client.call("SET", "big", "x".repeat(1_000_000));
  const reads = Array(13).fill("get big");
  const reply = (await replies(test.client, "multi", "rpush l a", ...reads, "exec")).at(-1);
  assert(Array.isArray(reply), String(reply));
  assertEquals([reply[0], reply.length, test.follower.sentCount], [1, 14, 1]);
});

Deno.test("no command is offloaded ahead of one that waits for backpressure", async () => {
  await using test = await openContended();
  const { client } = test;
  await client.call("SET", "big", "x".repeat(600_000));
  const round = [["GETEX", "big"], ["GET", "big"], ["RPUSH", "l", "a"], ["LLEN", "l"]];
  const all = await client.pipeline([round, round, round].flatMap((one) => [...one, one[2]]));
  assertEquals(all.filter((one) => typeof one === "number"), [1, 1, 2, 3, 3, 4, 5, 5, 6]);
  const read = "redis.call('RPUSH', KEYS[1], 'b') return redis.call('GET', KEYS[2])";
  const evals = [["EVAL", read, 2, "m", "big"], ["EVAL", read, 2, "m", "big"]];
  const mixed = await client.pipeline([...evals, ["DEL", "m"], ["RPUSH", "m", "c"]]);
  assertEquals(mixed.slice(2), [1, 1]);
});
