// Tests the per-request limits on reply size and CPU work.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { DenoClock } from "../../src/platform/deno/mod.ts";
import { OPEN_ACCESS } from "./open_access.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { TestRedisServer } from "./harness.ts";

const REPLY_LIMIT = "reply would exceed the limit of 75497472 bytes";
const LARGE = "m".repeat(500_000);

function repeat<T>(count: number, ...words: T[]): T[] {
  return Array.from({ length: count }, () => words).flat();
}

Deno.test("a reply that repeats one large member is rejected with the reply limit", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("SADD", "set", LARGE);
  await client.call("ZADD", "zset", 1, LARGE);
  await client.call("HSET", "hash", "field", LARGE);
  await client.call("SET", "string", LARGE);
  await client.call("RPUSH", "list", ...repeat(200, "string"));
  for (
    const request of [
      ["SRANDMEMBER", "set", -900_000],
      ["ZRANDMEMBER", "zset", -9000, "WITHSCORES"],
      ["HRANDFIELD", "hash", -9000, "WITHVALUES"],
      ["HMGET", "hash", ...repeat(200, "field")],
      ["MGET", ...repeat(200, "string")],
      ["SORT_RO", "list", "BY", "nosort", "GET", "*"],
    ]
  ) {
    await assertRejects(() => client.call(...request), ServerError, REPLY_LIMIT, `${request[0]}`);
  }
  assertEquals(await client.call("SRANDMEMBER", "set", -2), [LARGE, LARGE]);
});

Deno.test("a transaction whose reply is too large changes nothing", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("HSET", "hash", "field", LARGE);
  const replies = await client.pipeline([
    ["MULTI"],
    ["RPUSH", "list", "a"],
    ...repeat(200, ["HGET", "hash", "field"]),
    ["EXEC"],
    ["EXISTS", "list"],
  ]);
  const [exec, exists] = replies.slice(-2);
  assert(exec instanceof ServerError && exec.message.includes(REPLY_LIMIT), `${exec}`);
  assertEquals(exists, 0);
});

Deno.test("a request over budget does not fail other requests in its pipeline", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const [added, sample, pushed] = await client.pipeline([
    ["SADD", "set", LARGE],
    ["SRANDMEMBER", "set", -1000],
    ["RPUSH", "list", "a"],
  ]);
  assert(sample instanceof ServerError && sample.message.includes(REPLY_LIMIT));
  assertEquals([added, pushed], [1, 1]);
});

const WORK_LIMIT = "CPU limit of 60000000 work units";

function numbered(count: number, prefix: string, from = 0): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${from + i}`);
}

Deno.test("a request that multiplies its work is rejected with the CPU limit", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("SADD", "large", "a".repeat(500_000));
  for (
    const request of [
      ["SSCAN", "large", 0, "MATCH", `*${"a".repeat(2000)}b*`],
      ["COMMAND", "INFO", ...repeat(100_000, "get")],
    ]
  ) {
    await assertRejects(() => client.call(...request), ServerError, WORK_LIMIT, `${request[0]}`);
  }
});

Deno.test("a committed transaction reports its writes when its reads exceed the budget", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const keys = numbered(60, "text");
  await client.call("MSET", ...keys.flatMap((key) => [key, "ab".repeat(2000)]));
  const replies = await client.pipeline([
    ["MULTI"],
    ...keys.slice(0, 30).map((key, i) => ["LCS", key, keys[30 + i], "LEN"]),
    ["SET", "written", "yes"],
    ["EXEC"],
  ]);
  const executed = replies.at(-1) as unknown[];
  const [first, late, set] = [executed[0], executed[20], executed[30]];
  assertEquals([first, set], [4000, "OK"]);
  assert(late instanceof ServerError && late.message.includes(WORK_LIMIT));
  assertEquals(await client.call("GET", "written"), "yes");
});

Deno.test("the error for too many or too long arguments names the limit", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const cases: [string, (string | number)[]][] = [
    ["131072 arguments", ["MGET", ...repeat(140_000, "k")]],
    ["4194304 bytes of keys", ["GET", "k".repeat(5_000_000)]],
    ["20000 keys", ["WATCH", ...numbered(20_001, "k")]],
    ["1000 keys", ["BLPOP", ...numbered(1001, "k"), 1]],
    ["262144 bytes", ["KEYS", "?".repeat(300_000)]],
    ["1000 prefixes", [
      "CLIENT",
      "TRACKING",
      "ON",
      "BCAST",
      ...numbered(1001, "p").flatMap((p) => ["PREFIX", `${p}:`]),
    ]],
    ["not a valid float", ["ZADD", "z", `${"1".repeat(1_000_000)}x`, "member"]],
  ];
  for (const [limit, request] of cases) {
    const [reply] = await client.pipeline([request]);
    assert(reply instanceof ServerError && reply.message.includes(limit), `${limit}: ${reply}`);
  }
});

Deno.test("XREADGROUP delivers as many new entries as a log entry holds, and loses nothing", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  const ids = numbered(6000, "1-", 1);
  await client.pipeline(ids.map((id) => ["XADD", "stream", id, "f", "v"]));
  const read = async (group: string, consumer: string) => {
    const request = ["GROUP", group, consumer, "COUNT", 90_000, "STREAMS", "stream", ">"];
    const [[, entries]] = await client.call("XREADGROUP", ...request) as [string, [string][]][];
    return entries.map(([id]) => id);
  };
  for (const group of ["a", "b"]) await client.call("XGROUP", "CREATE", "stream", group, 0);
  assertEquals(await read("a", "c"), ids);
  const long = "c".repeat(1000);
  assertEquals([...await read("b", long), ...await read("b", long)], ids);
  assertEquals((await client.call("XPENDING", "stream", "b") as unknown[])[0], 6000);
});

/** Clock that advances 1 ms on every read and counts yields to the event loop. */
class SlowClock extends DenoClock {
  nowMs = 0;
  turns = 0;

  override monotonicMs(): number {
    return this.nowMs += 1;
  }

  override defer(callback: () => void) {
    this.turns++;
    return super.defer(callback);
  }
}

Deno.test("KEYS and SCAN yield to the event loop while they match keys", async () => {
  const clock = new SlowClock();
  await using test = await TestRedisServer.open({ clock, requestTimeoutMs: 100_000 });
  const client = await test.client();
  await client.call("MSET", ...numbered(400, "k").flatMap((key) => [key, "v"]));
  for (const request of [["KEYS", "k*"], ["SCAN", 0, "COUNT", 1000]]) {
    clock.turns = 0;
    await client.call(...request);
    assert(clock.turns >= 50, `${request[0]} yielded ${clock.turns} times`);
  }
});

Deno.test("a slow pattern does not prevent delivery to other subscribers", async () => {
  await using test = await TestRedisServer.open();
  const [slow, plain, publisher] = [await test.client(), await test.client(), await test.client()];
  await slow.call("PSUBSCRIBE", `*${"a".repeat(100_000)}b*`);
  await plain.call("PSUBSCRIBE", "a*");
  const channel = "a".repeat(1_000_000);
  assertEquals(await publisher.call("PUBLISH", channel, "hello"), 1);
  assertEquals(await plain.reply(), ["pmessage", "a*", channel, "hello"]);
});

Deno.test("unknown commands and wrong arguments count against a token's rate limit", async () => {
  let left = 2;
  const principal = {
    name: "app",
    roles: new Set(["read"] as const),
    prefixes: undefined,
    requestsPerSecond: undefined,
    concurrency: undefined,
  };
  await using test = await TestRedisServer.open({
    access: {
      ...OPEN_ACCESS,
      requiresAuth: () => true,
      find: () => principal,
      begin: () => left-- > 0 ? undefined : "slow down",
    },
  });
  const client = await test.client();
  await client.call("AUTH", "token");
  await assertRejects(() => client.call("NONSENSE"), ServerError, "unknown command");
  await assertRejects(() => client.call("GET"), ServerError, "wrong number");
  await assertRejects(() => client.call("GET", "key"), ServerError, "TRYAGAIN slow down");
});

Deno.test("one request creates a collection of tens of thousands of members", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const pairs = (count: number) => numbered(count, "").flatMap((i) => [`-${i}`, i]);
  assertEquals(await client.call("SADD", "set", ...numbered(35_000, "m")), 35_000);
  assertEquals(await client.call("HSET", "hash", ...pairs(28_000)), 28_000);
  assertEquals(await client.call("ZADD", "zset", ...pairs(16_000)), 16_000);
  assertEquals(await client.call("SISMEMBER", "set", "m34999"), 1);
  assertEquals(await client.call("HGET", "hash", "-123"), "123");
  assertEquals(await client.call("ZRANK", "zset", "15990"), 9);
});

Deno.test("LCS finds a longest subsequence of strings that span several words", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const text = (length: number, step: number) =>
    Array.from({ length }, (_, i) => "abc"[i * i * step % 101 % 3]).join("");
  for (const [a, b] of [[text(200, 7), text(97, 3)], [text(33, 5), text(64, 11)], ["a", ""]]) {
    let row = new Array(b.length + 1).fill(0);
    for (const character of a) {
      const next = [0];
      for (let j = 0; j < b.length; j++) {
        next.push(character === b[j] ? row[j] + 1 : Math.max(row[j + 1], next[j]));
      }
      row = next;
    }
    await client.call("MSET", "a", a, "b", b);
    assertEquals(await client.call("LCS", "a", "b", "LEN"), row[b.length]);
  }
});

Deno.test("XREADGROUP splits a long backlog into replies that a node can forward", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  const add = ["XADD", "stream", "*", "f", "v".repeat(1500)];
  for (let i = 0; i < 9; i++) await client.pipeline(Array.from({ length: 1000 }, () => add));
  await client.call("XGROUP", "CREATE", "stream", "g", 0);
  const read = async (after: string) =>
    (await client.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", after))[0][1];
  const first = await read(">");
  assertEquals([first.length >= 5000, first.length * 1600 < 12 * 2 ** 20], [true, true]);
  assertEquals((await read(">")).length, 9000 - first.length);
  // A restarted consumer reads its pending entries in the same pieces.
  assertEquals((await read("0")).length, first.length);
  assertEquals((await read(first.at(-1)[0])).length, 9000 - first.length);
});
