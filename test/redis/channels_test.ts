// Tests pub/sub on one node and across two nodes.

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { largeTest } from "../support/scale.ts";
import { encodeRequest, type TestClient } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

/** Returns two connected broadcast endpoints, one per node. */
function joined() {
  const ends = [0, 1].map(() => ({
    listeners: [] as ((message: Uint8Array) => unknown)[],
    listen(listener: (message: Uint8Array) => unknown) {
      this.listeners.push(listener);
    },
    ask(_: Uint8Array): Promise<readonly unknown[]> {
      return Promise.resolve([]);
    },
  }));
  ends.forEach((end, i) => {
    end.ask = (message) =>
      Promise.resolve(ends[1 - i].listeners.map((listener) => listener(message)));
  });
  return ends;
}

/** Returns and clears the push messages that the client receives before the reply to a PING. */
async function takePushes(client: TestClient): Promise<unknown> {
  await client.call("PING");
  return client.pushes.splice(0);
}

Deno.test("a message reaches the subscribers on every node, in order", async () => {
  const [here, there] = joined();
  await using one = await TestRedisServer.open({ broadcast: here });
  await using other = await TestRedisServer.open({ broadcast: there });
  const [near, far, sender] = [await one.client(), await other.client(), await one.client()];
  for (const client of [near, far]) await client.call("HELLO", 3);
  near.send("SUBSCRIBE news\r\n");
  far.send("PSUBSCRIBE n*\r\n");
  assertEquals(await takePushes(near), [["subscribe", "news", 1]]);
  assertEquals(await takePushes(far), [["psubscribe", "n*", 1]]);
  assertEquals(
    await sender.pipeline([
      ["PUBLISH", "news", "1"],
      ["PUBLISH", "other", "x"],
      ["PUBLISH", "news", "2"],
    ]),
    [2, 0, 2],
  );
  assertEquals(await takePushes(near), [["message", "news", "1"], ["message", "news", "2"]]);
  assertEquals(await takePushes(far), [
    ["pmessage", "n*", "news", "1"],
    ["pmessage", "n*", "news", "2"],
  ]);
  near.send("UNSUBSCRIBE\r\n");
  assertEquals(await takePushes(near), [["unsubscribe", "news", 0]]);
  assertEquals(await sender.call("PUBLISH", "news", "3"), 1);
  far.close();
  await far.closed;
  assertEquals(await (await other.client()).call("PUBSUB", "NUMPAT"), 0);
});

Deno.test("PUBSUB and PUBLISH report the channels and subscribers of all nodes", async () => {
  const [here, there] = joined();
  await using one = await TestRedisServer.open({ broadcast: here });
  await using other = await TestRedisServer.open({ broadcast: there });
  const listeners = [await one.client(), await other.client(), await other.client()];
  for (const client of listeners) await client.call("HELLO", 3);
  for (const client of listeners) client.send("SUBSCRIBE room\r\n");
  listeners[2].send("SUBSCRIBE caf\xe9\r\n");
  listeners[0].send("PSUBSCRIBE r* x*\r\n");
  listeners[1].send("PSUBSCRIBE r*\r\n");
  listeners[1].send("SSUBSCRIBE room\r\n");
  for (const client of listeners) await takePushes(client);
  const asking = await one.client();
  assertEquals(await asking.call("PUBSUB", "NUMSUB", "room", "none"), ["room", 3, "none", 0]);
  assertEquals((await asking.call("PUBSUB", "CHANNELS") as string[]).sort(), ["caf\xe9", "room"]);
  assertEquals(await asking.call("PUBSUB", "CHANNELS", "r*"), ["room"]);
  assertEquals(await asking.call("PUBSUB", "NUMPAT"), 2);
  assertEquals(await asking.call("PUBSUB", "SHARDNUMSUB", "room"), ["room", 1]);
  assertEquals(await asking.call("PUBSUB", "SHARDCHANNELS"), ["room"]);
  assertEquals(await asking.call("PUBLISH", "room", "x"), 5);
  // A script cannot wait for the other nodes.
  assertEquals(await asking.call("EVAL", "return redis.call('publish', 'room', 'y')", 0), 5);
});

Deno.test("a message is delivered only after the publisher's earlier writes", async () => {
  await using test = await TestRedisServer.open();
  const [client, sender] = [await test.client(), await test.client()];
  await client.call("HELLO", 3);
  client.send("SUBSCRIBE a\r\n");
  await takePushes(client);
  const { writeBatch: writeEach } = test.node;
  let reportedBefore: unknown;
  test.node.writeBatch = async function (...call) {
    reportedBefore = await takePushes(client);
    return await writeEach.apply(test.node, call);
  };
  assertEquals(await sender.pipeline([["SET", "k", 1], ["PUBLISH", "a", "set"]]), ["OK", 1]);
  assertEquals([reportedBefore, await takePushes(client)], [[], [["message", "a", "set"]]]);
});

Deno.test("a subscribed RESP2 client is restricted to a few commands until RESET", async () => {
  await using test = await TestRedisServer.open();
  const [client, sender] = [await test.client(), await test.client()];
  assertEquals(await client.call("SUBSCRIBE", "a"), ["subscribe", "a", 1]);
  const error = await assertRejects(() => client.call("GET", "a"), ServerError);
  assertStringIncludes(error.message, "Can't execute 'get'");
  assertEquals(await client.call("PING"), ["pong", ""]);
  const message = client.reply();
  assertEquals(await sender.call("PUBLISH", "a", "hi"), 1);
  assertEquals(await message, ["message", "a", "hi"]);
  assertEquals(await client.call("RESET"), "RESET");
  assertEquals(await client.call("GET", "a"), null);
  assertEquals(await sender.call("PUBLISH", "a", "hi"), 0);
});

Deno.test("messages from a transaction or script are delivered only if it commits", async () => {
  await using test = await TestRedisServer.open();
  const [client, sender] = [await test.client(), await test.client()];
  await client.call("HELLO", 3);
  client.send("SUBSCRIBE a\r\n");
  await takePushes(client);
  const publish = ["MULTI", "PUBLISH a now", "SET k 1", "EXEC"].map((text) => text.split(" "));
  await sender.call("WATCH", "k");
  await client.call("SET", "k", "0");
  assertEquals((await sender.pipeline(publish)).at(-1), null);
  assertEquals(await takePushes(client), []);
  assertEquals((await sender.pipeline(publish)).at(-1), [1, "OK"]);
  assertEquals(await takePushes(client), [["message", "a", "now"]]);
  const script = "redis.call('set', KEYS[1], 1) return redis.call('publish', 'a', 'script')";
  assertEquals(await sender.call("EVAL", script, 1, "k"), 1);
  assertEquals(await sender.call("EVAL", "return redis.call('publish', 'a', 'keyless')", 0), 1);
  assertEquals(await takePushes(client), [["message", "a", "script"], ["message", "a", "keyless"]]);
});

largeTest("RESET ends very many subscriptions at once, but not those that follow it", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  const names = Array.from({ length: 10_000 }, (_, i) => `c${i}`);
  await client.call("HELLO", 3);
  client.send(encodeRequest(["SUBSCRIBE", ...names]));
  await takePushes(client);
  const all = await other.call("PUBSUB", "NUMSUB", ...names);
  assertEquals(all, names.flatMap((name) => [name, 1]));
  const { channels, clock } = test.door;
  const deferred: (() => void)[] = [];
  const leave = channels.leave.bind(channels);
  channels.leave = (client) => leave(client, { defer: (step) => void deferred.push(step) });
  await client.pipeline([["RESET"], ["HELLO", 3]]);
  channels.leave = (client) => leave(client, clock);
  client.send(encodeRequest(["SUBSCRIBE", "c1"]));
  await takePushes(client);
  assertEquals([deferred.length, await other.call("PUBLISH", "c0", "x")], [1, 0]);
  for (const step of deferred) step();
  assertEquals(await other.call("PUBSUB", "CHANNELS"), ["c1"]);
});
