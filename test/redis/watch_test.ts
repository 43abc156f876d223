// Tests WATCH. EXEC aborts if a watched key was modified, even if it has returned to its old state.

import { assertEquals, assertRejects } from "@std/assert";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { failureOf } from "../http/fake_node.ts";
import type { TestClient } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

const BODIES = {
  writes: [["SET", "mine", 1]],
  reads: [["GET", "mine"]],
  nothing: [],
  script: [["EVAL", "return redis.call('incr', KEYS[1])", 1, "mine"]],
  parts: [["SET", "mine", 1], ["DBSIZE"]],
};

async function execute(client: TestClient, body: (string | number)[][]): Promise<boolean> {
  return (await client.pipeline([["MULTI"], ...body, ["EXEC"]])).at(-1) !== null;
}

for (const [name, body] of Object.entries(BODIES)) {
  Deno.test(`EXEC aborts if a watched missing key was created and deleted: ${name}`, async () => {
    await using test = await TestRedisServer.open();
    const [client, other] = [await test.client(), await test.client()];
    await client.call("WATCH", "lock");
    assertEquals(await execute(client, body), true);
    await client.call("WATCH", "lock", "b");
    await other.pipeline([["SET", "lock", 1], ["DEL", "lock"]]);
    assertEquals(await execute(client, body), false);
    // As in Redis, the client's own writes also count.
    const replies = await client.pipeline([
      ["WATCH", "lock"],
      ["SET", "lock", 1],
      ["DEL", "lock"],
      ["MULTI"],
      ...body,
      ["EXEC"],
    ]);
    assertEquals(replies.at(-1), null);
  });
}

Deno.test("EXEC aborts if a watched key is created and deleted while the commit is in flight", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  await client.call("WATCH", "lock");
  const { write } = test.node;
  test.node.write = async function (...call) {
    test.node.write = write;
    await other.pipeline([["SET", "lock", 1], ["DEL", "lock"]]);
    return await write.apply(test.node, call);
  };
  assertEquals(await execute(client, BODIES.writes), false);
  assertEquals(await client.call("GET", "mine"), null);
});

Deno.test("deleting a key that had expired before WATCH does not abort EXEC", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("SET", "short", 1, "PX", 10);
  await test.setTime(client, 1000);
  await client.call("WATCH", "short");
  await (await test.client()).call("DEL", "short");
  assertEquals(await execute(client, BODIES.writes), true);
});

Deno.test("EXEC aborts after a failed WATCH", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  test.node.nextFailure = failureOf("no-leader");
  await assertRejects(() => client.call("WATCH", "a"), ServerError);
  await client.call("MULTI");
  await client.call("SET", "a", 1);
  await assertRejects(() => client.call("EXEC"), ServerError, "EXECABORT");
  assertEquals(await client.call("GET", "a"), null);
  assertEquals(await execute(client, BODIES.writes), true);
});

for (const key of ["mine", "far"]) {
  Deno.test(`EXEC is not retried once a watched missing key was touched: writes ${key}`, async () => {
    await using test = await TestRedisServer.open();
    const [client, other] = [await test.client(), await test.client()];
    await client.call("WATCH", "lock");
    const method = key === "far" ? "transact" : "write";
    const commit = test.node[method].bind(test.node);
    let attempts = 0;
    test.node[method] = async (command, ...rest) => {
      const isAttempt = command.compares?.length > 0 && command.then.length > 0;
      if (isAttempt && attempts++ === 0) {
        await other.pipeline([["SET", "lock", 1], ["DEL", "lock"]]);
      }
      return await commit(command, ...rest);
    };
    assertEquals(await execute(client, [["SET", key, 1]]), false);
    assertEquals(attempts, 1);
  });
}

Deno.test("EXEC is retried if only a key that is not watched has changed", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  await client.call("WATCH", "lock");
  const { write } = test.node;
  test.node.write = async function (...call) {
    test.node.write = write;
    await other.call("SET", "mine", 5);
    return await write.apply(test.node, call);
  };
  assertEquals((await client.pipeline([["MULTI"], ["INCR", "mine"], ["EXEC"]])).at(-1), [6]);
});

Deno.test("a write to a watched large collection aborts an EXEC in the same batch", async () => {
  await using test = await TestRedisServer.openUnhurried();
  test.door.encodings.set("structure-max-document-bytes", "0");
  const client = await test.client();
  await client.call("HSET", "stock", "left", 1);
  await client.call("WATCH", "stock");
  const take = ["HINCRBY", "stock", "left", -1];
  const replies = await client.pipeline([
    take,
    ["MULTI"],
    take,
    ["EXEC"],
    ["HGET", "stock", "left"],
  ]);
  assertEquals(replies, [0, "OK", "QUEUED", null, "0"]);
});

const LONG = "x".repeat(20_000);
/** Commands that leave `k` absent. Each list runs as one speculative batch. */
const TRANSIENTS = {
  "a list": [["RPUSH", "k", "a"], ["LPOP", "k"]],
  "a stored result": [["SUNIONSTORE", "k", "{k}set"], ["SREM", "k", "a"]],
  "a stream": [["XADD", "k", "*", "f", "v"], ["EVAL", "return redis.call('DEL', 'k')", 1, "k"]],
  "a string": [
    ["EVAL", "return redis.call('SET', 'k', 1, 'PX', 5000)", 1, "k"],
    ["EVAL", "return redis.call('DEL', 'k')", 1, "k"],
  ],
  "a list too long to stay inline": [["RPUSH", "k", LONG], ["LPOP", "k"]],
  "a copy of a large list": [["COPY", "{k}large", "k"], ["LPOP", "k"]],
  "a renamed list": [["RPUSH", "k", "a"], ["RENAME", "k", "{k}renamed"]],
  "a renamed large list": [["RENAME", "{k}large", "k"], ["LPOP", "k"]],
};

for (const [name, commands] of Object.entries(TRANSIENTS)) {
  for (const isOwn of [false, true]) {
    const author = isOwn ? "the watching client" : "another client";
    Deno.test(`EXEC aborts if ${author} created and removed ${name} in one batch`, async () => {
      await using test = await TestRedisServer.openUnhurried();
      const [client, other] = [await test.client(), await test.client()];
      await other.pipeline([["SADD", "{k}set", "a"], ["RPUSH", "{k}large", LONG]]);
      await client.call("WATCH", "k");
      if (!isOwn) await other.pipeline(commands);
      const exec = [["MULTI"], ["SET", "{k}mine", 1], ["EXEC"]];
      const replies = await client.pipeline([...isOwn ? commands : [], ...exec]);
      assertEquals(replies.at(-1), null);
      assertEquals(await client.call("EXISTS", "k", "{k}mine"), 0);
    });
  }
}

Deno.test("EXEC aborts if one batch set and removed the TTL of a large collection", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [client, other] = [await test.client(), await test.client()];
  await other.call("RPUSH", "k", LONG);
  await client.call("WATCH", "k");
  await other.pipeline([
    ["EVAL", "return redis.call('EXPIRE', 'k', 100)", 1, "k"],
    ["EVAL", "return redis.call('PERSIST', 'k')", 1, "k"],
  ]);
  assertEquals(await execute(client, BODIES.writes), false);
  assertEquals(await client.pipeline([["TTL", "k"], ["LLEN", "k"]]), [-1, 1]);
});

Deno.test("EXEC aborts if a batch removed a new key whose deadline precedes the commit", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [client, other] = [await test.client(), await test.client()];
  await client.call("WATCH", "k");
  const { write } = test.node;
  test.node.write = function (...call) {
    test.node.write = write;
    test.node.timeMs = 1000;
    return write.apply(test.node, call);
  };
  const replies = await other.pipeline([
    ["EVAL", "return redis.call('SET', 'k', 1, 'PXAT', 500)", 1, "k"],
    ["EVAL", "return redis.call('DEL', 'k')", 1, "k"],
  ]);
  assertEquals(replies, ["OK", 1]);
  assertEquals(await execute(client, BODIES.writes), false);
});
