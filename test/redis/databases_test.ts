// Tests that the logical databases chosen with SELECT have isolated keyspaces.

import { assertEquals, assertRejects } from "@std/assert";
import type { Principal } from "../../src/auth/mod.ts";
import type { Access } from "../../src/redis/mod.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import type { TestClient } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

async function selected(test: TestRedisServer, database: number): Promise<TestClient> {
  const client = await test.client();
  assertEquals(await client.call("SELECT", database), "OK");
  return client;
}

Deno.test("reads, counts, scans and flushes see only the selected database", async () => {
  await using test = await TestRedisServer.open();
  const [zero, one, two] = await Promise.all([0, 1, 2].map((database) => selected(test, database)));
  // These keys sort on both sides of the `redis-select-N/` prefixes.
  const names = ["a", "session:1", "{tag}x", "r", "redis", "redis-z", ""];
  for (const name of names.slice(0, -1)) await zero.call("SET", name, "zero");
  for (const name of names) await one.call("SET", name, "one");
  assertEquals(await zero.call("GET", "a"), "zero");
  assertEquals(await one.call("MGET", "a", "none"), ["one", null]);
  assertEquals(await two.call("EXISTS", "a"), 0);
  assertEquals(await Promise.all([zero, one, two].map((client) => client.call("DBSIZE"))), [
    6,
    7,
    0,
  ]);
  assertEquals((await zero.call("KEYS", "*") as string[]).sort(), names.slice(0, -1).sort());
  assertEquals((await one.call("KEYS", "re*") as string[]).sort(), ["redis", "redis-z"]);
  for (const client of [zero, one]) {
    const found: string[] = [];
    let cursor = "0";
    do {
      const [next, keys] = await client.call("SCAN", cursor, "COUNT", 2) as [string, string[]];
      found.push(...keys);
      cursor = next;
    } while (cursor !== "0");
    assertEquals(found.sort(), (await client.call("KEYS", "*") as string[]).sort());
  }
  assertEquals(names.includes(await one.call("RANDOMKEY") as string), true);
  assertEquals(await two.call("RANDOMKEY"), null);

  assertEquals(await one.call("FLUSHDB"), "OK");
  assertEquals([await zero.call("DBSIZE"), await one.call("DBSIZE")], [6, 0]);
  await one.call("SET", "a", 1);
  await zero.call("FLUSHDB");
  assertEquals([await zero.call("DBSIZE"), await one.call("DBSIZE")], [0, 1]);
  await two.call("FLUSHALL");
  assertEquals(await one.call("DBSIZE"), 0);
});

Deno.test("selecting an invalid database keeps the current database", async () => {
  await using test = await TestRedisServer.open();
  const client = await selected(test, 3);
  for (const wrong of ["16", "-1", "x"]) {
    await assertRejects(() => client.call("SELECT", wrong), ServerError);
  }
  await client.call("SET", "a", 1);
  assertEquals(await (await selected(test, 3)).call("GET", "a"), "1");
  // Other frontends see the key under the database's prefix. Database 0 cannot access that prefix.
  const result = await test.node.read("redis-select-3/a", { forward: "forward", timeoutMs: 1000 });
  assertEquals(result.ok && result.record !== undefined, true);
  const first = await test.client();
  await assertRejects(() => first.call("GET", "redis-select-3/a"), ServerError, "another database");
  assertEquals(await first.call("ECHO", "redis-select-3/a"), "redis-select-3/a");
});

Deno.test("collections, scripts, transactions and blocking commands use the selected database", async () => {
  await using test = await TestRedisServer.open();
  const [zero, one] = [await test.client(), await selected(test, 1)];
  await one.call("RPUSH", "list", "c", "a", "b");
  await one.call("MSET", "weight_a", 3, "weight_b", 2, "weight_c", 1, "weight", "none");
  assertEquals(await one.call("SORT", "list", "BY", "weight_*", "GET", "weight_*"), [
    "1",
    "2",
    "3",
  ]);
  assertEquals(await one.call("RENAME", "list", "other"), "OK");
  assertEquals(await zero.call("EXISTS", "list", "other"), 0);
  const script =
    "redis.call('incrby', KEYS[1] .. ':sum', 5) return {KEYS[1], redis.call('get', KEYS[1] .. ':sum')}";
  assertEquals(await one.call("EVAL", script, 1, "n"), ["n", "5"]);
  assertEquals([await zero.call("GET", "n:sum"), await one.call("GET", "n:sum")], [null, "5"]);

  const waiting = await selected(test, 1);
  const popped = waiting.call("BLPOP", "queue", "queue2", 5);
  await zero.call("RPUSH", "queue2", "of zero");
  await one.call("RPUSH", "queue2", "of one");
  assertEquals(await popped, ["queue2", "of one"]);
  assertEquals(await zero.call("LLEN", "queue2"), 1);

  // As in Redis, a queued SELECT applies to later commands, including those after EXEC.
  const replies = await zero.pipeline([
    ["MULTI"],
    ["SET", "m", "zero"],
    ["SELECT", 1],
    ["SET", "m", "one"],
    ["EXEC"],
    ["GET", "m"],
  ]);
  assertEquals(replies.slice(-2), [["OK", "OK", "OK"], "one"]);
  await zero.call("SELECT", 0);
  assertEquals(await zero.call("GET", "m"), "zero");

  await one.call("WATCH", "m");
  await zero.call("SET", "m", 1);
  assertEquals((await one.pipeline([["MULTI"], ["GET", "m"], ["EXEC"]])).at(-1), ["one"]);
  await one.call("WATCH", "m");
  await (await selected(test, 1)).call("SET", "m", 1);
  assertEquals((await one.pipeline([["MULTI"], ["GET", "m"], ["EXEC"]])).at(-1), null);

  assertEquals(await one.call("COPY", "m", "m", "DB", 0, "REPLACE"), 1);
  assertEquals(await one.call("COPY", "m", "copy", "DB", 5), 1);
  assertEquals(await (await selected(test, 5)).call("KEYS", "*"), ["copy"]);
  await assertRejects(() => one.call("COPY", "m", "m"), ServerError, "same");
});

Deno.test("a key prefix restricts a token to one database", async () => {
  const holder: Principal = {
    name: "cache",
    roles: new Set(["read", "write"]),
    prefixes: ["redis-select-1/"],
    requestsPerSecond: undefined,
    concurrency: undefined,
  };
  const access: Access = {
    requiresAuth: () => true,
    find: () => holder,
    begin: () => undefined,
    end: () => {},
  };
  await using test = await TestRedisServer.open({ access });
  const client = await test.client();
  await client.call("AUTH", "token");
  await assertRejects(() => client.call("SET", "a", 1), ServerError, "NOPERM");
  await assertRejects(() => client.call("FLUSHDB"), ServerError, "NOPERM");
  await client.call("SELECT", 1);
  await client.call("SET", "a", 1);
  assertEquals([await client.call("DBSIZE"), await client.call("FLUSHDB")], [1, "OK"]);
  await assertRejects(() => client.call("FLUSHALL"), ServerError, "NOPERM");
});

Deno.test("an invalid script call in a selected database fails alone, even behind a slow command", async () => {
  await using test = await TestRedisServer.open();
  const client = await selected(test, 1);
  // The cross-partition command runs before the pipeline gets to the scripts.
  const replies = await client.pipeline([
    ["MSETNX", "{a}", 1, "{far}", 2],
    ["GET", "{a}"],
    ["EVALSHA", "0".repeat(40), 0],
    ["EVAL", "return 1", -1],
    ["GET", "{far}"],
  ]);
  assertEquals(
    replies.map((reply) => reply instanceof ServerError ? reply.message.split(" ")[0] : reply),
    [1, "1", "NOSCRIPT", "ERR", "2"],
  );
});

Deno.test("a queued command runs in the database that was selected when it was queued", async () => {
  await using test = await TestRedisServer.open();
  const [zero, one] = [await selected(test, 0), await selected(test, 1)];
  await zero.call("MSET", "a", "zero", "b", "zero");
  await one.call("SET", "c", "one");
  const inZero = async (...command: (string | number)[]) => {
    const replies = await one.pipeline([
      ["MULTI"],
      ["SELECT", 0],
      command,
      ["SELECT", 1],
      ["EXEC"],
    ]);
    return (replies.at(-1) as unknown[])[1];
  };
  assertEquals(await inZero("DBSIZE"), 2);
  assertEquals(await inZero("KEYS", "a*"), ["a"]);
  assertEquals(await inZero("SCAN", 0, "MATCH", "b*"), ["0", ["b"]]);
  assertEquals(await inZero("EVAL", "return redis.call('GET', KEYS[1])", 1, "a"), "zero");
  assertEquals(await inZero("EVAL", "return redis.call('GET', 'c')", 0), null);
  assertEquals(/ db=(\d+)/.exec(`${await inZero("CLIENT", "INFO")}`)?.[1], "0");
  assertEquals(await inZero("FLUSHDB"), "OK");
  assertEquals([await zero.call("DBSIZE"), await one.call("GET", "c")], [0, "one"]);
});

Deno.test("a SELECT after EXEC wins over the SELECTs of the transaction", async () => {
  await using test = await TestRedisServer.open();
  const client = await selected(test, 0);
  const transaction = [["MULTI"], ["SELECT", 1], ["SET", "a", 1], ["SELECT", 0], ["EXEC"]];
  await client.pipeline([...transaction, ["SELECT", 2], ["SET", "b", 2]]);
  assertEquals(await client.call("GET", "b"), "2");
});
