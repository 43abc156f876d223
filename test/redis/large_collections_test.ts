// Tests large collections, which are stored item by item and must behave like inline collections.

import { assert, assertEquals } from "@std/assert";
import type { RedisServerOptions } from "../../src/redis/mod.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { until } from "../../scripts/support/wait.ts";
import { largeTest, scale } from "../support/scale.ts";
import { testSeed } from "../support/seed.ts";
import type { TestClient } from "./client.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";

/** Opens a frontend that converts collections larger than `documentBytes` to large collections. */
async function opened(
  documentBytes: number,
  options: Partial<RedisServerOptions> = {},
): Promise<TestRedisServer> {
  const test = await TestRedisServer.open({ requestTimeoutMs: 60_000, ...options });
  test.door.encodings.set("structure-max-document-bytes", String(documentBytes));
  return test;
}

type Words = (string | number)[];
type Draw = (random: SeededRandom) => Words;

const int = (random: SeededRandom, max: number) => random.int(max);
const member = (random: SeededRandom) =>
  `m${int(random, 30)}${int(random, 3) ? "" : "é".repeat(9)}`;
const score = (random: SeededRandom) => ["-inf", "1.5", "0", "3", "7", "inf"][int(random, 6)];
const bound = (random: SeededRandom) => (int(random, 2) ? "(" : "") + score(random);
const text = (random: SeededRandom) =>
  ["-", "+", `[${member(random)}`, `(${member(random)}`][int(random, 4)];
const place = (random: SeededRandom) => int(random, 24) - 12;

/** Generators of random commands, by collection type. */
const COMMANDS: Readonly<Record<string, readonly Draw[]>> = {
  hash: [
    (r) => ["HSET", "h", member(r), int(r, 99), member(r), "x"],
    (r) => ["HSETNX", "h", member(r), "new"],
    (r) => ["HDEL", "h", member(r), member(r), member(r)],
    (r) => ["HINCRBY", "h", `n${int(r, 4)}`, place(r)],
    (r) => ["HINCRBYFLOAT", "h", `n${int(r, 4)}`, "0.5"],
    (r) => ["HMGET", "h", member(r), member(r)],
    (r) => ["HEXISTS", "h", member(r)],
    (r) => ["HSTRLEN", "h", member(r)],
    () => ["HLEN", "h"],
    () => ["HGETALL", "h"],
    () => ["HKEYS", "h"],
    () => ["HVALS", "h"],
  ],
  set: [
    (r) => ["SADD", "s", member(r), member(r), member(r)],
    (r) => ["SREM", "s", member(r), member(r), member(r)],
    (r) => ["SMISMEMBER", "s", member(r), member(r)],
    (r) => ["SMOVE", "s", "other", member(r)],
    () => ["SMEMBERS", "s"],
    () => ["SINTER", "s", "other"],
    () => ["SDIFFSTORE", "made", "s", "other"],
    () => ["SUNION", "made", "other"],
    () => ["SCARD", "s"],
  ],
  list: [
    (r) => ["RPUSH", "l", member(r), member(r), member(r)],
    (r) => ["LPUSH", "l", member(r), member(r)],
    (r) => ["LPOP", "l", int(r, 3)],
    () => ["RPOP", "l"],
    (r) => ["LRANGE", "l", place(r), place(r)],
    (r) => ["LINDEX", "l", place(r)],
    (r) => ["LSET", "l", place(r), member(r)],
    (r) => ["LINSERT", "l", int(r, 2) ? "BEFORE" : "AFTER", member(r), member(r)],
    (r) => ["LREM", "l", int(r, 5) - 2, member(r)],
    (r) => ["LPOS", "l", member(r), "RANK", int(r, 2) ? 1 : -2, "COUNT", int(r, 3)],
    (r) => ["LTRIM", "l", int(r, 3), -1 - int(r, 2)],
    () => ["LMOVE", "l", "moved", "LEFT", "RIGHT"],
    () => ["LLEN", "l"],
  ],
  stream: [
    (r) => ["XADD", "x", "*", `f${int(r, 3)}`, member(r), "g", int(r, 9)],
    () => ["XADD", "x", "MAXLEN", 20, "*", "f", "trimmed"],
    () => ["XADD", "x", "MAXLEN", "~", 10, "*", "f", "trimmed"],
    (r) => ["XADD", "x", `${int(r, 50)}-${int(r, 3)}`, "f", "given"],
    (r) => ["XRANGE", "x", int(r, 50), int(r, 50), "COUNT", 1 + int(r, 4)],
    () => ["XREVRANGE", "x", "+", "-", "COUNT", 3],
    (r) => ["XDEL", "x", `${int(r, 50)}-${int(r, 3)}`],
    (r) => ["XTRIM", "x", "MINID", int(r, 9)],
    () => ["XLEN", "x"],
    (r) => ["XGROUP", "CREATE", "x", `g${int(r, 2)}`, int(r, 2) ? "$" : 0, "MKSTREAM"],
    (r) => ["XGROUP", int(r, 9) ? "CREATECONSUMER" : "DELCONSUMER", "x", `g${int(r, 2)}`, "c1"],
    (r) => ["XGROUP", "DESTROY", "x", `g${int(r, 9)}`],
    (
      r,
    ) => ["XREADGROUP", "GROUP", `g${int(r, 2)}`, `c${int(r, 2)}`, "COUNT", 3, "STREAMS", "x", ">"],
    (r) => ["XREADGROUP", "GROUP", `g${int(r, 2)}`, `c${int(r, 2)}`, "COUNT", 3, "STREAMS", "x", 0],
    (r) => ["XREAD", "COUNT", 2, "STREAMS", "x", int(r, 50)],
    (r) => ["XACK", "x", `g${int(r, 2)}`, `${int(r, 50)}-${int(r, 3)}`],
    (r) => ["XPENDING", "x", `g${int(r, 2)}`],
    (r) => ["XPENDING", "x", `g${int(r, 2)}`, "-", "+", 3, ...(int(r, 2) ? [`c${int(r, 2)}`] : [])],
    (r) => ["XAUTOCLAIM", "x", `g${int(r, 2)}`, "c2", 0, int(r, 50), "COUNT", 2],
    (r) => ["XCLAIM", "x", `g${int(r, 2)}`, "c3", 0, `${int(r, 50)}-${int(r, 3)}`, "JUSTID"],
    () => ["XINFO", "STREAM", "x"],
    () => ["XINFO", "STREAM", "x", "FULL", "COUNT", 2],
    () => ["XINFO", "GROUPS", "x"],
    (r) => ["XINFO", "CONSUMERS", "x", `g${int(r, 2)}`],
  ],
  zset: [
    (r) => ["ZADD", "z", score(r), member(r), int(r, 9), member(r)],
    (r) => ["ZADD", "z", "GT", "CH", int(r, 9), member(r)],
    (r) => ["ZINCRBY", "z", place(r), `n${int(r, 5)}`],
    (r) => ["ZREM", "z", member(r), member(r)],
    (r) => ["ZSCORE", "z", member(r)],
    (r) => ["ZRANK", "z", member(r)],
    (r) => ["ZREVRANK", "z", member(r)],
    (r) => ["ZRANGE", "z", place(r), place(r), "WITHSCORES"],
    (r) => ["ZRANGE", "z", place(r), place(r), "REV"],
    (r) => ["ZRANGEBYSCORE", "z", bound(r), bound(r), "LIMIT", int(r, 4), int(r, 6) - 1],
    (r) => ["ZREVRANGEBYSCORE", "z", bound(r), bound(r), "LIMIT", int(r, 4), int(r, 6) - 1],
    (r) => ["ZCOUNT", "z", bound(r), bound(r)],
    (r) => ["ZRANGEBYLEX", "lex", text(r), text(r)],
    (r) => ["ZADD", "lex", 0, member(r)],
    (r) => ["ZREMRANGEBYLEX", "lex", text(r), text(r)],
    (r) => ["ZREMRANGEBYRANK", "z", int(r, 9), int(r, 9)],
    (r) => ["ZREMRANGEBYSCORE", "z", bound(r), bound(r)],
    () => ["ZPOPMIN", "z"],
    () => ["ZPOPMAX", "z", 2],
    () => ["ZUNIONSTORE", "made", 2, "z", "lex"],
    () => ["ZCARD", "z"],
  ],
};
const KEYS = ["h", "s", "l", "z", "x", "lex", "made", "other", "moved"];
const ON_KEYS: readonly Draw[] = [
  (r) => ["DEL", KEYS[int(r, KEYS.length)]],
  (r) => ["TYPE", KEYS[int(r, KEYS.length)]],
  (r) => ["EXPIRE", KEYS[int(r, KEYS.length)], 100],
  (r) => ["PERSIST", KEYS[int(r, KEYS.length)]],
  (r) => ["RENAMENX", KEYS[int(r, KEYS.length)], KEYS[int(r, KEYS.length)]],
  (r) => ["COPY", KEYS[int(r, 4)], KEYS[4 + int(r, 4)], "REPLACE"],
];
const UNORDERED = new Set(["HGETALL", "HKEYS", "HVALS", "SMEMBERS", "SINTER", "SUNION"]);

function shown(reply: unknown, { 0: name }: Words): unknown {
  if (reply instanceof ServerError) return reply.message;
  return Array.isArray(reply) && UNORDERED.has(String(name)) ? reply.toSorted() : reply;
}

Deno.test("random commands return the same replies for inline and large collections", async () => {
  const random = new SeededRandom(testSeed());
  const all = Object.values(COMMANDS).flat();
  const frontends = await Promise.all(
    [0, 300, Number.MAX_SAFE_INTEGER].map((bytes) => opened(bytes)),
  );
  try {
    const clients = await Promise.all(frontends.map((test) => test.client()));
    for (let round = 0; round < scale(25, 250); round++) {
      const isTransaction = random.int(4) === 0;
      const requests = Array.from({ length: 1 + random.int(12) }, () => {
        const from = random.int(isTransaction ? 3 : 12) === 0 ? ON_KEYS : all;
        return from[random.int(from.length)](random);
      });
      const [expected, ...others] = await Promise.all(
        clients.toReversed().map(async (client) => {
          if (!isTransaction) {
            return (await client.pipeline(requests)).map((reply, i) => shown(reply, requests[i]));
          }
          const replies = await client.pipeline([["MULTI"], ...requests, ["EXEC"]]);
          return (replies.at(-1) as unknown[]).map((reply, i) => shown(reply, requests[i]));
        }),
      );
      for (const own of others) {
        assertEquals(own, expected, `${isTransaction ? "MULTI " : ""}${requests.join(" | ")}`);
      }
    }
    for (const key of KEYS) {
      const [long] = frontends;
      if (long.node.store.get(key) !== undefined) assert(long.node.store.isLong(key), key);
    }
  } finally {
    for (const test of frontends) await test[Symbol.asyncDispose]();
  }
});

Deno.test("an approximate trim leaves a short stream of small entries whole", async () => {
  await using test = await opened(0);
  const client = await test.client();
  for (let i = 0; i < 99; i++) {
    await client.call("XADD", "x", "MAXLEN", "~", 1, "*", "f", "twenty bytes of text");
  }
  assertEquals(await client.call("XLEN", "x"), 99);
});

Deno.test("writes batched with a read of a large collection are applied once", async () => {
  await using test = await opened(0);
  const client = await test.client();
  await client.call("RPUSH", "l", 1, 2);
  const requests = [["INCR", "n"], ["LLEN", "l"], ["TYPE", "l"], ["INCR", "n"]];
  assertEquals(await client.pipeline(requests), [1, 2, "list", 2]);
  const inOne = await client.pipeline([["MULTI"], ...requests, ["EXEC"]]);
  assertEquals(inOne.at(-1), [3, 2, "list", 4]);
  // Simulates another client converting the key to a large collection after this node checked it.
  test.door.dispatcher.hasLargeCollection = () => false;
  assertEquals(await client.pipeline(requests), [5, 2, "list", 6]);
  const again = await client.pipeline([["MULTI"], ...requests, ["EXEC"]]);
  assertEquals(again.at(-1), [7, 2, "list", 8]);
});

/** Runs a scan to completion and returns all of its results. */
async function scanned(client: TestClient, name: string, key: string): Promise<unknown[]> {
  const found: unknown[] = [];
  let cursor = "0";
  do {
    const [next, members] = await client.call(name, key, cursor, "COUNT", 7) as [string, unknown[]];
    found.push(...members);
    cursor = next;
  } while (cursor !== "0");
  return found;
}

Deno.test("scans of large collections are paginated and miss no member that remains", async () => {
  await using test = await opened(0);
  const client = await test.client();
  const numbers = Array.from({ length: 100 }, (_, i) => i);
  await client.call("HSET", "h", ...numbers.flatMap((i) => [`f${i}`, i]));
  await client.call("SADD", "s", ...numbers.map((i) => `m${i}`));
  await client.call("ZADD", "z", ...numbers.flatMap((i) => [i, `m${i}`]));
  assertEquals((await scanned(client, "HSCAN", "h")).length, 200);
  assertEquals(new Set(await scanned(client, "SSCAN", "s")).size, 100);
  const [cursor, first] = await client.call("ZSCAN", "z", 0, "COUNT", 50) as [string, string[]];
  // The scan must not skip a member whose score changes.
  await client.call("ZADD", "z", -1, "m99", -2, "m98");
  const [end, rest] = await client.call("ZSCAN", "z", cursor, "COUNT", 50) as [string, string[]];
  assertEquals([end, first.length + rest.length], ["0", 200]);
});

Deno.test("a renamed large collection is no longer visible under its old key", async () => {
  // This clock does not advance, so the time limit never splits a batch.
  await using test = await opened(0, { clock: new ManualClock() });
  const client = await test.client();
  await client.call("HSET", "h", "a", 1);
  const replies = await client.pipeline([
    // While this command is in flight, the others form one batch.
    ["HSET", "other", "a", 1],
    ["HSETNX", "h", "a", 2],
    ["RENAME", "h", "m"],
    ["HDEL", "h", "none"],
    ["HSETNX", "h", "a", 3],
  ]);
  assertEquals(replies, [1, 0, "OK", 0, 1]);
  assertEquals(
    [await client.call("HGET", "m", "a"), await client.call("HGET", "h", "a")],
    ["1", "3"],
  );
});

Deno.test("large collections can be combined with keys of other partitions", async () => {
  await using test = await opened(100);
  const client = await test.client();
  const members = Array.from({ length: 50 }, (_, i) => `member${i}`);
  await client.pipeline([["RPUSH", "l", ...members], ["SADD", "s", ...members]]);
  const replies = await client.pipeline([
    ["LMOVE", "l", "far-l", "LEFT", "RIGHT"],
    ["LLEN", "l"],
    ["LRANGE", "far-l", 0, -1],
    ["SADD", "far-s", "member7", "other"],
    ["SINTER", "s", "far-s"],
    ["SMOVE", "s", "far-s", "member8"],
    ["SCARD", "s"],
    ["SUNIONSTORE", "far-all", "s", "far-s"],
    ["SCARD", "far-all"],
  ]);
  const shown = replies.map((reply) => reply instanceof ServerError ? reply.message : reply);
  assertEquals(shown, ["member0", 49, ["member0"], 2, ["member7"], 1, 49, 51, 51]);
});

largeTest(
  "a range removal from a large sorted set takes effect immediately and is cleaned up later",
  async () => {
    await using test = await opened(0);
    const client = await test.client();
    const count = 6000;
    const member = (i: number) => `m${String(i * 7919 % count).padStart(4, "0")}`;
    await client.call(
      "ZADD",
      "z",
      ...Array.from({ length: count }, (_, i) => [i, member(i)]).flat(),
    );
    const replies = await client.pipeline([
      ["ZREMRANGEBYSCORE", "z", 1000, "(5000"],
      ["ZCARD", "z"],
      ["ZSCORE", "z", member(2500)],
      ["ZRANK", "z", member(5000)],
      // Re-adds one member with its old score and another with a new score.
      ["ZADD", "z", "CH", 2500, member(2500), 1, member(2501)],
      ["ZINCRBY", "z", 5, member(2502)],
      ["ZREM", "z", member(2503), member(2500)],
      ["ZRANGE", "z", 999, 1004, "WITHSCORES"],
    ]);
    const left = [997, 998, 999, 5000, 5001, 5002].flatMap((i) => [member(i), String(i)]);
    assertEquals(replies, [4000, 2000, null, 1000, 2, "5", 1, left]);
    const listed = (await scanned(client, "ZSCAN", "z")).filter((_, i) => i % 2 === 0);
    assertEquals(listed.toSorted(), (await client.call("ZRANGE", "z", 0, -1) as string[]).sort());
    assertEquals((await client.call("ZPOPMAX", "z", 1500) as string[]).length, 3000);
    const sizes = () => test.node.store.lists("z")!.map((list) => list!.size);
    await until("the removed members are cleaned up", 5000, () => sizes()[1] === 502);
    assertEquals(sizes(), [502, 502]);
  },
);

largeTest("LPOS, LREM and LINSERT search lists longer than the reply limit", async () => {
  await using test = await opened(0);
  const client = await test.client();
  const values = Array.from({ length: 30_000 }, (_, i) => `v${i}`);
  for (let i = 0; i < 4; i++) await client.call("RPUSH", "l", ...values);
  const replies = await client.pipeline([
    ["LPOS", "l", "v29999", "RANK", -1],
    ["LPOS", "l", "v5", "COUNT", 0],
    ["LREM", "l", -2, "v7"],
    ["LINSERT", "l", "AFTER", "v8", "new"],
    ["LPOS", "l", "new"],
    ["LLEN", "l"],
  ]);
  assertEquals(replies, [119_999, [5, 30_005, 60_005, 90_005], 2, 119_999, 9, 119_999]);
});

Deno.test("a script renames and modifies a large collection atomically", async () => {
  await using test = await opened(0);
  const client = await test.client();
  await client.call("RPUSH", "{q}wait", "a", "b", "c");
  await client.call("RPUSH", "{q}other", "x");
  const script = `redis.call("LPUSH", KEYS[1], "first")
    redis.call("RENAME", KEYS[1], KEYS[2])
    redis.call("RPUSH", KEYS[2], "d")
    redis.call("RENAME", KEYS[3], KEYS[1])
    redis.call("COPY", KEYS[2], KEYS[3])
    redis.call("LPOP", KEYS[3])
    return redis.call("LLEN", KEYS[2])`;
  const keys = ["{q}wait", "{q}paused", "{q}other"];
  assertEquals(await client.call("EVAL", script, 3, ...keys), 5);
  const held = await client.pipeline(keys.map((key) => ["LRANGE", key, 0, -1]));
  assertEquals(held, [["x"], ["first", "a", "b", "c", "d"], ["a", "b", "c", "d"]]);
});

/**
 * Opens two frontends: `here` leads all partitions, and `far` has no replicas and forwards to it.
 */
async function openLeaderAndProxy(): Promise<{ here: TestRedisServer; far: TestRedisServer }> {
  let doAll: (request: Uint8Array) => Promise<Uint8Array>;
  const here = await opened(100, {
    forwarder: {
      ask: () => Promise.reject(new Error("the leader must not forward")),
      listen: (listener) => doAll = listener,
    },
  });
  const service = new Proxy(here.node, {
    get: (node, name) => {
      if (name === "applied") return () => undefined;
      if (name === "leads") return () => false;
      const value = Reflect.get(node, name, node);
      return typeof value === "function" ? value.bind(node) : value;
    },
  });
  const far = await TestRedisServer.open({
    service,
    random: new SeededRandom(2),
    forwarder: {
      ask: async (_, request) => ({ ok: true, bytes: await doAll(request) }),
      listen: () => {},
    },
  });
  return { here, far };
}

Deno.test("a node without a replica forwards commands on large collections to the leader", async () => {
  const { here, far } = await openLeaderAndProxy();
  await using _here = here;
  await using _far = far;
  const [client, user] = [await here.client(), await far.client()];
  const members = Array.from({ length: 50 }, (_, i) => `member${i}`);
  await client.pipeline([["RPUSH", "l", ...members], ["HSET", "h", ...members, "a", 1]]);
  await client.call("XADD", "x", "1-1", "f", "x".repeat(200));
  assert(["l", "h", "x"].every((key) => here.node.store.isLong(key)));
  const replies = await user.pipeline([
    ["LLEN", "l"],
    ["LPOP", "l", 2],
    ["SET", "plain", "1"],
    ["RPUSH", "l", "new"],
    ["LRANGE", "l", -2, -1],
    ["HGET", "h", "a"],
    ["HGET", "h", "none"],
    ["ZADD", "l", 1, "a"],
    ["TYPE", "l"],
    ["XRANGE", "x", "2", "+"],
    [
      "EVAL",
      "redis.call('LPUSH', KEYS[1], 'by script') return {redis.call('LLEN', KEYS[1])}",
      1,
      "l",
    ],
  ]);
  assertEquals(replies.map((reply) => reply instanceof ServerError ? reply.message : reply), [
    50,
    ["member0", "member1"],
    "OK",
    49,
    ["member49", "new"],
    "1",
    null,
    "WRONGTYPE Operation against a key holding the wrong kind of value",
    "list",
    [],
    [50],
  ]);
  await user.pipeline([["SELECT", 3], ["WATCH", "l"], ["MULTI"], ["RPUSH", "l", ...members]]);
  assertEquals(await user.call("EXEC"), [50]);
  await user.pipeline([["WATCH", "l"], ["MULTI"], ["LPOP", "l"], ["SELECT", 0], ["LLEN", "l"]]);
  assertEquals(await user.call("EXEC"), ["member0", "OK", 50]);
  await user.call("WATCH", "l");
  await client.call("LPOP", "l");
  assertEquals((await user.pipeline([["MULTI"], ["LPOP", "l"], ["EXEC"]])).at(-1), null);
});

Deno.test("a node without a replica forwards scripts on large collections to the leader", async () => {
  const { here, far } = await openLeaderAndProxy();
  await using _here = here;
  await using _far = far;
  const [client, user] = [await here.client(), await far.client()];
  const text = "x".repeat(600_000);
  await client.pipeline([["RPUSH", "l", text], ["RPUSH", "l", text]]); // Exceeds the value size limit.
  const digest = await user.call("SCRIPT", "LOAD", "return redis.call('RPUSH', KEYS[1], ARGV[1])");
  assertEquals(await user.call("EVALSHA", digest as string, 1, "l", "a"), 3);
  const replies = await user.pipeline([
    ["MULTI"],
    ["evalsha", digest as string, 1, "l", "b"],
    ["EXEC"],
  ]);
  assertEquals(replies.at(-1), [4]);
  assertEquals(await user.call("LRANGE", "l", 2, -1), ["a", "b"]);
});

Deno.test("blocking commands on a node without a replica wake up for writes to large collections", async () => {
  const { here, far } = await openLeaderAndProxy();
  await using _here = here;
  await using _far = far;
  const [client, user, worker] = [await here.client(), await far.client(), await far.client()];
  await client.call("XADD", "x", "1-1", "f", "x".repeat(200));
  const read = user.call("XREAD", "BLOCK", 0, "STREAMS", "x", "$");
  const taken = worker.call("BLPOP", "l", 0);
  await until(
    "both clients are blocked",
    5000,
    () => [...far.door.clients()].every(({ endWait }) => endWait),
  );
  await client.pipeline([["XADD", "x", "2-1", "f", "new"], ["RPUSH", "l", "y".repeat(200), "b"]]);
  assertEquals(await read, [["x", [["2-1", ["f", "new"]]]]]);
  assertEquals(await taken, ["l", "y".repeat(200)]);
});

Deno.test("a node without a replica appends to a large collection that would fit in one value", async () => {
  const { here, far } = await openLeaderAndProxy();
  await using _here = here;
  await using _far = far;
  const [client, user] = [await here.client(), await far.client()];
  const members = Array.from({ length: 50 }, (_, i) => `member${i}`.padEnd(100, "."));
  await client.call("RPUSH", "l", ...members);
  assert(here.node.store.isLong("l"));
  assertEquals(await user.call("RPUSH", "l", "new"), 51);
  assertEquals(await client.call("LRANGE", "l", 0, -1), [...members, "new"]);
});
