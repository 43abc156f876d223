// Tests cross-partition commands, transactions and scripts. Keys that start with "far" belong to a
// second partition.

import { assert, assertEquals } from "@std/assert";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { failureOf } from "../http/fake_node.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";

function shown(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(shown);
  return reply instanceof ServerError ? reply.message : reply;
}

Deno.test("multi-key commands work across partitions", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const cases: [(string | number)[], unknown][] = [
    [["MSETNX", "a", 1, "far", 2], 1],
    [["MSETNX", "b", 1, "far", 3], 0],
    [["EXISTS", "b"], 0],
    [["RENAME", "a", "far-a"], "OK"],
    [["MGET", "a", "far-a"], [null, "1"]],
    [["SET", "t", "x", "PX", 5000], "OK"],
    [["COPY", "t", "far-t"], 1],
    [["PTTL", "far-t"], 5000],
    [["SADD", "s", 1, 2, 3], 3],
    [["SADD", "far-s", 2, 3, 4], 3],
    [["SINTER", "s", "far-s"], ["2", "3"]],
    [["SINTERSTORE", "far-both", "s", "far-s"], 2],
    [["SMEMBERS", "far-both"], ["2", "3"]],
    [["RPUSH", "l", "job"], 1],
    [["LMOVE", "l", "far-l", "LEFT", "RIGHT"], "job"],
    [["BLMOVE", "far-l", "l", "LEFT", "RIGHT", 0], "job"],
    [["LRANGE", "l", 0, -1], ["job"]],
    [["EXISTS", "far-l"], 0],
    [["RENAME", "none", "far-none"], "ERR no such key"],
  ];
  for (const [command, reply] of cases) {
    assertEquals((await client.pipeline([command])).map(shown), [reply], command.join(" "));
  }
});

Deno.test("a cross-partition transaction commits, or aborts if a watched key has changed", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  await client.pipeline([["SET", "a", 10], ["SET", "far", 0]]);
  const transfer = [["MULTI"], ["DECRBY", "a", 3], ["INCRBY", "far", 3], ["EXEC"]];
  await client.call("WATCH", "a", "far");
  assertEquals((await client.pipeline(transfer)).at(-1), [7, 3]);
  await client.call("WATCH", "a", "far");
  await other.call("SET", "far", 5);
  assertEquals((await client.pipeline(transfer)).at(-1), null);
  assertEquals(await client.call("MGET", "a", "far"), ["7", "5"]);
  const reads = [["MULTI"], ["GET", "a"], ["GET", "far"], ["EXEC"]];
  assertEquals((await client.pipeline(reads)).at(-1), ["7", "5"]);
  const mixed = [["MULTI"], ["HSET", "h", "f", 1], ["INCR", "far"], ["HLEN", "h"], ["EXEC"]];
  assertEquals((await client.pipeline(mixed)).at(-1), [1, 6, 1]);
});

Deno.test("a script accesses declared and undeclared keys of other partitions", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const move = "redis.call('DECRBY', KEYS[1], 1) return redis.call('INCRBY', KEYS[2], 1)";
  assertEquals(await client.call("EVAL", move, 2, "a", "far"), 1);
  const unnamed = "redis.call('INCR', KEYS[1]) return redis.call('INCR', 'far-' .. ARGV[1])";
  const rounds = Array.from({ length: 5 }, () => ["EVAL", unnamed, 1, "a", "x"]);
  assertEquals(await client.pipeline(rounds), [1, 2, 3, 4, 5]);
  assertEquals(await client.call("MGET", "a", "far", "far-x"), ["4", "1", "5"]);
});

Deno.test("a cross-partition command keeps its order in a pipeline", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const replies = await client.pipeline([
    ["SET", "a", 1],
    ["SET", "far", 1],
    ["RENAME", "a", "far"],
    ["INCR", "far"],
    ["EXISTS", "a"],
  ]);
  assertEquals(replies, ["OK", "OK", "OK", 2, 0]);
});

Deno.test("writes pipelined after a rejected cross-partition command are rejected too", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("SET", "a", 1);
  const { transact } = test.node;
  test.node.transact = () => Promise.resolve(failureOf("overloaded"));
  const replies = await client.pipeline([["RENAME", "a", "far"], ["SET", "far", 2], ["GET", "a"]]);
  assertEquals(replies.map(shown), [...Array(2).fill("TRYAGAIN because of overloaded"), "1"]);
  test.node.transact = transact;
  assertEquals(await client.call("MGET", "a", "far"), ["1", null]);
});

Deno.test("cross-partition requests return CROSSSLOT in cluster mode", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client({ isClusterMode: true });
  const script = "return redis.call('GET', KEYS[1]) or redis.call('INCR', 'far')";
  const replies = await client.pipeline([
    ["RENAME", "a", "far"],
    ["EVAL", script, 1, "a"],
    ["MULTI"],
    ["SET", "a", 1],
    ["SET", "far", 1],
    ["EXEC"],
  ]);
  const codes = replies.map((reply) => String(shown(reply)).split(" ")[0]);
  assertEquals(codes, ["CROSSSLOT", "CROSSSLOT", "OK", "QUEUED", "QUEUED", "CROSSSLOT"]);
});

Deno.test("pipelined cross-partition scripts share transactions and snapshot reads", async () => {
  await using test = await TestRedisServer.open({ clock: new ManualClock() });
  const client = await test.client();
  const calls = { readAtomically: 0, transact: 0 };
  const { readAtomically, transact } = test.node;
  test.node.readAtomically = (...requested) => {
    calls.readAtomically++;
    return readAtomically.apply(test.node, requested);
  };
  test.node.transact = (...requested) => {
    calls.transact++;
    return transact.apply(test.node, requested);
  };
  const unnamed = "redis.call('INCR', 'far-' .. ARGV[1])";
  const script = `${unnamed} redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])`;
  const scripts = Array.from({ length: 20 }, (_, i) => ["EVAL", script, 2, "a", "far", i]);
  await client.call("EVAL", "return 1", 0); // Loads the Lua engine.
  assertEquals(await client.pipeline(scripts), scripts.map((_, i) => i + 1));
  assert(calls.transact < 5, `${calls.transact} transactions`);
  assert(calls.readAtomically <= 2 * calls.transact, `${calls.readAtomically} reads`);
});

Deno.test("a pipeline runs every command after large reads and a cross-partition command", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const long = "x".repeat(600_000);
  await client.call("SET", "long", long);
  const round = (i: number) => [
    ["GET", "long"],
    ["GET", "long"],
    ["MSETNX", `a${i}`, 1, `far${i}`, 1],
    ["INCR", "x"],
    ["INCR", "far-y"],
    ["RPUSH", "z", i],
  ];
  const replies = client.pipeline([1, 2, 3].flatMap(round));
  // A dropped reply would leave the client waiting.
  client.send("QUIT\r\n");
  assertEquals(
    (await replies).map((reply) => reply === long ? "long" : reply),
    [1, 2, 3].flatMap((i) => ["long", "long", 1, i, i, i]),
  );
});

const PLACES = [
  ["one partition", ["k"], true],
  ["one partition without a replica", ["k"], false],
  ["two partitions", ["k", "far"], true],
] as const;

for (const [place, prefixes, isLeader] of PLACES) {
  Deno.test(`a request may change 20,000 keys of each partition, and no more, in ${place}`, async () => {
    await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
    test.node.isLeader = isLeader;
    const client = await test.client();
    const keys = (count: number) =>
      Array.from({ length: count }, (_, i) => `${prefixes[i % prefixes.length]}${i}`);
    const execute = async (requests: (string | number)[][]) =>
      shown((await client.pipeline([["MULTI"], ...requests, ["EXEC"]])).at(-1));
    const [most, tooMany] = [20_000, 20_001].map((count) => keys(count * prefixes.length));
    const pairs = (keys: string[]) => keys.flatMap((key) => [key, 1]);
    assertEquals(await execute([["MSET", ...pairs(most)]]), ["OK"]);
    assertEquals(await execute([["EXISTS", ...most], ["DEL", "k0"]]), [most.length, 1]);
    const rejection =
      "ERR a command or transaction may read at most 65000 keys and write at most " +
      "20000 in each partition; nothing was done";
    assertEquals(await execute([["MSET", ...pairs(tooMany)]]), rejection);
    const tooManyReads = keys(65_001 * prefixes.length);
    assertEquals(await execute([["EXISTS", ...tooManyReads], ["DEL", "k2"]]), rejection);
    // As BullMQ does, the script finds its keys in a collection.
    await client.call("RPUSH", "index", ...keys(1100));
    const removeAll = `local count = 0
      for _, key in ipairs(redis.call('LRANGE', KEYS[1], 0, -1)) do
        count = count + redis.call('DEL', key)
      end
      return count`;
    assertEquals(await client.call("EVAL", removeAll, 1, "index"), 1099);
  });
}

Deno.test("RENAME across partitions rejects a collection that does not fit one transaction", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  for (let i = 0; i < 9; i++) await client.call("RPUSH", "l", "x".repeat(1_000_000));
  const [rejection, length] = await client.pipeline([["RENAME", "l", "far"], ["LLEN", "l"]]);
  assert(String(shown(rejection)).startsWith("ERR Cannot copy a collection of more than"));
  assertEquals(length, 9);
  assertEquals(await client.call("RENAME", "l", "near"), "OK");
});

Deno.test("a transaction sees a write that its node has not applied yet", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const add = () => client.pipeline([["MULTI"], ["INCR", "a"], ["SADD", "far", "m"], ["EXEC"]]);
  await add();
  const applied = test.node.applied.bind(test.node);
  const before = test.node.store.get("a");
  await client.call("SET", "a", 10);
  // The replica shows the old record until the leader is asked.
  test.node.applied = (partition) => {
    const state = applied(partition);
    return { ...state, get: (key) => key === "a" ? before : state.get(key) };
  };
  const readMany = test.node.readMany.bind(test.node);
  test.node.readMany = (...all) => (test.node.applied = applied, readMany(...all));
  assertEquals((await add()).at(-1), [11, 0]);
});
