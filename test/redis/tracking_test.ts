// Tests client-side caching (CLIENT TRACKING) and keyspace notifications, for writes through any
// frontend.

import { assertEquals, assertRejects } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import { Client } from "../../src/redis/client.ts";
import { type ParsedReply, Push, ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { Authors } from "../../src/redis/push/authors.ts";
import type { TestClient } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

async function caching(
  test: TestRedisServer,
  ...options: (string | number)[]
): Promise<TestClient> {
  const client = await test.client();
  await client.call("HELLO", 3);
  assertEquals(await client.call("CLIENT", "TRACKING", "ON", ...options), "OK");
  return client;
}

/**
 * Waits for the expected push messages, and asserts that no others arrive before a PING returns.
 */
async function expectPushes(client: TestClient, expected: ParsedReply[][]): Promise<void> {
  await until("all pushes arrive", 2000, () => client.pushes.length >= expected.length);
  await client.call("PING");
  assertEquals(client.pushes.splice(0), expected);
}

Deno.test("a client receives one invalidation for each key that it has read", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await caching(test), await test.client()];
  await other.call("MSET", "a", 1, "b", 1, "c", 1);
  assertEquals(await client.call("MGET", "a", "b"), ["1", "1"]);
  assertEquals(await client.call("HGETALL", "hash"), new Map());
  await other.call("SET", "a", 2);
  await expectPushes(client, [["invalidate", ["a"]]]);
  await other.pipeline([["SET", "a", 3], ["SET", "c", 2], ["HSET", "hash", "f", 1]]);
  await expectPushes(client, [["invalidate", ["hash"]]]);
  // Tracking also covers reads in scripts, transactions and other databases, and writes through
  // other frontends.
  await client.call("EVAL_RO", "return redis.call('get', 'script')", 0);
  await client.pipeline([["MULTI"], ["GET", "multi"], ["EXEC"]]);
  await client.call("SELECT", 1);
  await client.call("GET", "one");
  for (const key of ["script", "multi", "redis-select-1/one"]) {
    const put = { kind: "put", key, value: new Uint8Array(1), contentType: "x" } as const;
    await test.node.write(put, undefined, { forward: "forward", timeoutMs: 1000 });
  }
  await expectPushes(client, [
    ["invalidate", ["script"]],
    ["invalidate", ["multi"]],
    ["invalidate", [
      "one",
    ]],
  ]);
  await client.call("GET", "a");
  assertEquals(await client.call("CLIENT", "TRACKING", "OFF"), "OK");
  await other.call("FLUSHALL");
  await expectPushes(client, []);
});

Deno.test("tracking works for a new client after all earlier clients have stopped tracking", async () => {
  await using test = await TestRedisServer.open();
  const other = await test.client();
  const { events } = test.node;
  test.node.events = (...call) => {
    const pending = events.apply(test.node, call);
    let isOver = false;
    // As on a real node, a cancelled request never resolves.
    const result = pending.result.then((result) => isOver ? new Promise<never>(() => {}) : result);
    return { ...pending, result, cancel: () => void (isOver = true, pending.cancel()) };
  };
  for (const value of ["first", "second"]) {
    const client = await caching(test);
    await client.call("GET", "a");
    await other.call("SET", "a", value);
    await expectPushes(client, [["invalidate", ["a"]]]);
    await client.call("RESET");
  }
});

async function changeDuringRead(...options: string[]): Promise<void> {
  await using test = await TestRedisServer.open();
  const [client, other] = [await caching(test, ...options), await test.client()];
  const { readMany } = test.node;
  test.node.readMany = async function (...call) {
    const result = await readMany.apply(test.node, call);
    test.node.readMany = readMany;
    const { tracking } = test.door;
    const changed = tracking.changed.bind(tracking);
    const seen = Promise.withResolvers<void>();
    tracking.changed = (event) => (changed(event), seen.resolve());
    // The invalidation of this write overtakes the reply, so it cannot remove the stale value.
    await Promise.all([other.call("SET", "a", "new"), seen.promise]);
    return result;
  };
  const order: ParsedReply[] = [];
  client.onMessage = (message) =>
    order.push(message instanceof Push ? [...message.items] : message);
  await client.call("GET", "a");
  await client.call("PING");
  assertEquals(order, [["invalidate", ["a"]], null, ["invalidate", ["a"]], "PONG"]);
}

Deno.test("a key that changes during a read is invalidated after the reply", async (t) => {
  await t.step("by default", () => changeDuringRead());
  await t.step("with BCAST", () => changeDuringRead("BCAST"));
});

Deno.test("OPTIN, OPTOUT, BCAST and REDIRECT control which invalidations a client receives", async () => {
  await using test = await TestRedisServer.open();
  const other = await test.client();
  const optin = await caching(test, "OPTIN");
  await optin.call("GET", "a");
  await optin.call("CLIENT", "CACHING", "YES");
  await optin.call("GET", "b");
  await optin.call("GET", "c");
  await optin.pipeline([
    ["CLIENT", "CACHING", "YES"],
    ["MULTI"],
    ["GET", "d"],
    ["GET", "e"],
    ["EXEC"],
  ]);
  const optout = await caching(test, "OPTOUT");
  await optout.call("CLIENT", "CACHING", "NO");
  await optout.call("GET", "a");
  await optout.call("GET", "b");
  const broadcast = await caching(test, "BCAST", "PREFIX", "b", "PREFIX", "d:", "NOLOOP");
  const old = await test.client();
  const listener = await test.client();
  const id = await listener.call("CLIENT", "ID") as number;
  await old.call("CLIENT", "TRACKING", "ON", "REDIRECT", id);
  await listener.call("SUBSCRIBE", "__redis__:invalidate");
  await old.call("GET", "d");
  const message = listener.reply();
  for (const key of ["a", "b", "c", "d", "e"]) await other.call("SET", key, 1);
  await expectPushes(optin, [["invalidate", ["b"]], ["invalidate", ["d"]], ["invalidate", ["e"]]]);
  await expectPushes(optout, [["invalidate", ["b"]]]);
  await expectPushes(broadcast, [["invalidate", ["b"]]]);
  assertEquals(await message, ["message", "__redis__:invalidate", ["d"]]);
  assertEquals(await old.call("CLIENT", "GETREDIR"), id);
  assertEquals(
    await broadcast.call("CLIENT", "TRACKINGINFO"),
    new Map<ParsedReply, ParsedReply>([
      ["flags", ["on", "bcast", "noloop"]],
      ["redirect", 0],
      ["prefixes", ["b", "d:"]],
    ]),
  );
  await assertRejects(() => broadcast.call("CLIENT", "TRACKING", "ON"), ServerError, "BCAST mode");
  await assertRejects(() => optout.call("CLIENT", "CACHING", "YES"), ServerError, "OPTIN mode");
});

Deno.test("subscribers receive keyspace and keyevent notifications", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  await client.call("HELLO", 3);
  client.send("SUBSCRIBE __keyspace@0__:a\r\nPSUBSCRIBE __keyevent@*__:expired *\r\n");
  await until("the client is subscribed", 2000, () => client.pushes.length === 3);
  client.pushes.splice(0);
  await other.pipeline([["SET", "a", 1], ["SET", "b", 1], ["LPUSH", "c", 1]]);
  await other.call("DEL", "a");
  await expectPushes(client, [
    ["message", "__keyspace@0__:a", "set"],
    ["message", "__keyspace@0__:a", "del"],
  ]);

  assertEquals(await other.call("CONFIG", "GET", "notify-keyspace-events"), [
    "notify-keyspace-events",
    "",
  ]);
  assertEquals(await other.call("CONFIG", "SET", "notify-keyspace-events", "KEl"), "OK");
  assertEquals(await other.call("CONFIG", "GET", "notify-keyspace-events"), [
    "notify-keyspace-events",
    "lKE",
  ]);
  await other.call("SELECT", 2);
  await other.pipeline([["SET", "a", 1], ["LPUSH", "c", 1]]);
  await expectPushes(client, [
    ["pmessage", "*", "__keyspace@2__:c", "lpush"],
    ["pmessage", "*", "__keyevent@2__:lpush", "c"],
  ]);
  await assertRejects(
    () => other.call("CONFIG", "SET", "notify-keyspace-events", "q"),
    ServerError,
    "class",
  );
  assertEquals(await other.call("CONFIG", "SET", "notify-keyspace-events", ""), "OK");
  client.send("UNSUBSCRIBE\r\nPUNSUBSCRIBE\r\n");
  await until("the client is unsubscribed", 2000, () => client.pushes.length >= 3);
});

Deno.test("CLIENT TRACKING OFF ends tracking in every mode", async () => {
  await using test = await TestRedisServer.open();
  const other = await test.client();
  for (const mode of [["BCAST"], ["BCAST", "PREFIX", "k"], ["OPTIN"], ["OPTOUT"], ["NOLOOP"]]) {
    const client = await caching(test, ...mode);
    await client.call("GET", "k");
    assertEquals(await client.call("CLIENT", "TRACKING", "OFF"), "OK");
    assertEquals(await client.call("CLIENT", "GETREDIR"), -1);
    await other.call("SET", "k", 1);
    await expectPushes(client, []);
  }
});

Deno.test("NOLOOP omits a client's own writes, and only those", async () => {
  for (const mode of [["NOLOOP"], ["BCAST", "NOLOOP"]]) {
    await using test = await TestRedisServer.open();
    const [client, other] = [await caching(test, ...mode), await test.client()];
    await client.call("MGET", "text", "hash", "script", "last");
    await client.call("SET", "text", 1);
    await client.pipeline([["GET", "text"], ["INCR", "text"], ["HSET", "hash", "f", 1]]);
    await client.call("EVAL", "redis.call('set', 'script', 1)", 0);
    await client.call("DEL", "text");
    await other.call("SET", "last", 1);
    await expectPushes(client, [["invalidate", ["last"]]]);
    await client.call("HGETALL", "hash");
    await other.call("HSET", "hash", "f", 2);
    await expectPushes(client, [["invalidate", ["hash"]]]);
    // Commands of two connections that arrive together are committed as one change.
    await client.call("HGETALL", "hash");
    await Promise.all([client.call("HSET", "hash", "f", 3), other.call("HSET", "hash", "f", 4)]);
    await expectPushes(client, [["invalidate", ["hash"]]]);
  }
});

Deno.test("CLIENT TRACKINGINFO reports prefixes, CACHING and a broken redirect as Redis does", async () => {
  await using test = await TestRedisServer.open();
  const info = async (client: TestClient) =>
    Object.fromEntries(await client.call("CLIENT", "TRACKINGINFO") as Map<string, ParsedReply>);
  assertEquals((await info(await caching(test, "BCAST"))).prefixes, [""]);
  const sorted = await caching(test, "BCAST", "PREFIX", "b", "PREFIX", "a");
  assertEquals((await info(sorted)).prefixes, ["a", "b"]);
  for (const [mode, result] of [["optin", "yes"], ["optout", "no"]]) {
    const client = await caching(test, mode);
    await client.call("CLIENT", "CACHING", result);
    assertEquals((await info(client)).flags, ["on", mode, `caching-${result}`]);
    await client.call("GET", "x");
    assertEquals((await info(client)).flags, ["on", mode]);
  }
  const [target, other] = [await test.client(), await test.client()];
  const id = await target.call("CLIENT", "ID") as number;
  const client = await caching(test, "REDIRECT", id);
  await client.call("GET", "k");
  await other.call("CLIENT", "KILL", "ID", id);
  await target.closed;
  await other.call("SET", "k", 1);
  await expectPushes(client, [["tracking-redir-broken", id]]);
  assertEquals((await info(client)).flags, ["on", "broken_redirect"]);
});

Deno.test("NOLOOP does not mistake a forwarded command for the local client with the same ID", () => {
  const line = { push: () => {}, watchForDisconnect: () => {}, cut: () => {} };
  const [local, forwarded] = [1, 2].map(() => new Client(7, "", "", false, 0, line));
  const authors = new Authors();
  authors.record(forwarded, "k", 5);
  assertEquals(authors.isSoleAuthor(local, "k", 5), false);
  authors.record(local, "k", 5);
  assertEquals(authors.isSoleAuthor(local, "k", 5), false);
  authors.record(local, "k", 6);
  assertEquals(authors.isSoleAuthor(local, "k", 6), true);
});
