// Tests that Lua scripts are atomic, bounded and isolated from each other.

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import type { Principal } from "../../src/auth/mod.ts";
import { DenoClock } from "../../src/platform/deno/mod.ts";
import type { Access } from "../../src/redis/mod.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { replies, type TestClient } from "./client.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";

async function errorOf(promise: Promise<unknown>): Promise<string> {
  return (await assertRejects(() => promise, ServerError)).message;
}

/** Clock that can run faster than real time, so that a time limit is reached sooner. */
class FastClock extends DenoClock {
  speed = 1;
  #realMs = performance.now();
  #nowMs = 0;

  override monotonicMs(): number {
    const elapsedMs = performance.now() - this.#realMs;
    this.#realMs += elapsedMs;
    return this.#nowMs += elapsedMs * this.speed;
  }
}

const evaluate = (client: TestClient, script: string, ...keys: string[]) =>
  client.call("EVAL", script, keys.length, ...keys);

Deno.test("concurrent scripts read and write atomically", async () => {
  await using test = await TestRedisServer.open();
  const clients = await Promise.all(Array.from({ length: 10 }, () => test.client()));
  const script = `local n = tonumber(redis.call("get", KEYS[1]) or "0")
    redis.call("set", KEYS[1], n + 1)
    return n`;
  const seen = await Promise.all(
    clients.map((client) =>
      client.pipeline(Array.from({ length: 40 }, () => ["EVAL", script, 1, "n"]))
    ),
  );
  assertEquals(new Set(seen.flat()).size, 400);
  assertEquals(await clients[0].call("GET", "n"), "400");
});

Deno.test("a script that conflicts with another write is retried on the new value", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const { write } = test.node;
  let overtaken = false;
  test.node.write = async function (...call) {
    if (!overtaken) {
      overtaken = true;
      const put = {
        kind: "put",
        key: "a",
        value: new Uint8Array([0x37]),
        contentType: "x",
      } as const;
      await write.call(test.node, put, undefined, call[2]);
    }
    return await write.apply(test.node, call);
  };
  const script = `local a = redis.call("get", "a") or "none" redis.call("set", "b", a) return a`;
  assertEquals(await evaluate(client, script, "a", "b"), "7");
  assertEquals(await client.call("GET", "b"), "7");
});

Deno.test("a script may access undeclared keys", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.pipeline([["SET", "a", "b"], ["SET", "b", "c"]]);
  assertEquals(await evaluate(client, `return redis.call("get", redis.call("get", "a"))`), "c");
});

Deno.test("pipelined scripts fetch their undeclared keys in one batch", async () => {
  await using test = await TestRedisServer.open({ clock: new ManualClock() });
  test.node.isLeader = false;
  const client = await test.client();
  const numbers = Array.from({ length: 20 }, (_, i) => i);
  await client.pipeline(numbers.map((i) => ["MSET", `a${i}`, `b${i}`, `b${i}`, `c${i}`]));
  let reads = 0;
  const { readMany } = test.node;
  test.node.readMany = (...call) => {
    reads++;
    return readMany.apply(test.node, call);
  };
  const script = `return redis.call("get", redis.call("get", KEYS[1]))`;
  assertEquals(
    await client.pipeline(numbers.map((i) => ["EVAL", script, 1, `a${i}`])),
    numbers.map((i) => `c${i}`),
  );
  assertEquals(reads, 2);
});

Deno.test("a script that loops forever or exhausts memory is aborted without effect", async () => {
  const clock = new FastClock();
  await using test = await TestRedisServer.open({ clock });
  const client = await test.client();
  for (
    const script of [
      "while true do end",
      "while true do pcall(function() while true do end end) end",
      "local t = {} while true do t[#t + 1] = string.rep('x', 100000) .. #t end",
      "return string.rep('x', 1e9)",
      "local t = {} t[1] = t return t",
      "local function f() return f() + 1 end pcall(f) while true do end",
    ]
  ) {
    const whole = `redis.call("set", "a", 1) ${script}`;
    clock.speed = script.includes("while true do end") ? 20 : 1;
    assertStringIncludes(await errorOf(evaluate(client, whole)), "nothing was done", script);
    clock.speed = 1;
    assertEquals(await client.call("EXISTS", "a"), 0);
    assertEquals(await evaluate(client, "return 1"), 1);
  }
});

Deno.test("a script cannot change the environment of later scripts", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  for (
    const script of [
      "x = 1",
      "rawset(_G, 'x', 1)",
      "string.format = nil",
      "rawset(string, 'format', nil)",
      "redis.call = nil",
      "getmetatable('').__index = nil",
      "setmetatable(_G, {})",
      "setmetatable(string, {})",
      "return string.dump(function() end)",
      "return loadstring('\\27Lua')()",
      "return getfenv(0)",
      "return debug",
      "return coroutine",
      "return require('os')",
    ]
  ) {
    await errorOf(evaluate(client, script));
    assertEquals(
      await evaluate(client, "return ('%d'):format(7) .. tostring(rawget(_G, 'x'))"),
      "7nil",
    );
  }
});

Deno.test("numbers, errors and libraries behave as in Redis", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const expected = {
    "redis.call('echo', 2^63)": "9.2233720368547758e+18",
    "redis.call('echo', 0.1)": "0.10000000000000001",
    "redis.call('echo', 1734540000000123)": "1734540000000123",
    "tostring(redis.error_reply('X').err)": "ERR X",
    "redis.error_reply('-MY own').err": "MY own",
    "2^63": -(2 ** 63),
    "cjson.encode({1e-5, 1e15, 0.1, {}})": "[1e-05,1e+15,0.1,{}]",
    "{cjson.encode_sparse_array(true), cjson.encode({[1] = 1, [30] = 2})}": [1, '{"1":1,"30":2}'],
    "cjson.encode_max_depth()": 1000,
    "{cjson.encode_invalid_numbers('null'), cjson.encode({1/0})}": ["null", "[null]"],
    "cjson.decode('[1, 0x10]')[2]": 16,
    "cjson.decode('\"\\\\u00e9\"')": "\xc3\xa9",
    "{cmsgpack.unpack_one(cmsgpack.pack(5, 6))}": [1, 5],
    "{bit.band(5, 3), bit.tohex(-1)}": [1, "ffffffff"],
    "{struct.unpack('>I2c0', '\\0\\3abcdef')}": ["abc", 6],
  };
  for (const [expression, value] of Object.entries(expected)) {
    const reply = await evaluate(client, `return ${expression}`);
    assertEquals(typeof reply === "bigint" ? Number(reply) : reply, value, expression);
  }
  // Library settings do not carry over to the next script.
  await evaluate(client, "cjson.encode_sparse_array(true)");
  assertStringIncludes(
    await errorOf(evaluate(client, "return cjson.encode({[1] = 1, [30] = 2})")),
    "user_script:1: Cannot serialise table: excessively sparse array",
  );
  assertStringIncludes(
    await errorOf(evaluate(client, "return cjson.decode('[1,2')")),
    "Expected comma or array end but found T_END at character 5",
  );
});

Deno.test("EVALSHA runs a cached script until SCRIPT FLUSH", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const digest = await client.call("SCRIPT", "LOAD", "return ARGV[1]") as string;
  assertEquals(await client.call("EVALSHA", digest.toUpperCase(), 0, "x"), "x");
  assertEquals(await client.call("SCRIPT", "EXISTS", digest, "0".repeat(40)), [1, 0]);
  assertEquals(await client.call("SCRIPT", "FLUSH"), "OK");
  assertEquals(
    await errorOf(client.call("EVALSHA", digest, 0)),
    "NOSCRIPT No matching script. Please use EVAL.",
  );
});

Deno.test("a script too large to compile is rejected, and the connection stays usable", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const large = `return {${"'',".repeat(5_000_000)}}`;
  assertStringIncludes(await errorOf(client.call("SCRIPT", "LOAD", large)), "ERR ");
  assertStringIncludes(await errorOf(evaluate(client, large)), "ERR ");
  assertEquals(await evaluate(client, "return 1"), 1);
});

Deno.test("a script can run inside a transaction", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const script = `return redis.call("incrby", KEYS[1], ARGV[1])`;
  const all = await client.pipeline([
    ["MULTI"],
    ["SET", "n", 1],
    ["EVAL", script, 1, "n", 5],
    ["GET", "n"],
    ["EXEC"],
  ]);
  assertEquals(all.at(-1), ["OK", 6, "6"]);
});

Deno.test("a script runs with its client's permissions", async () => {
  const reader: Principal = {
    name: "bob",
    roles: new Set(["read"]),
    prefixes: ["a:"],
    requestsPerSecond: undefined,
    concurrency: undefined,
  };
  const access: Access = {
    requiresAuth: () => true,
    find: () => reader,
    begin: () => undefined,
    end: () => {},
  };
  await using test = await TestRedisServer.open({ access });
  const client = await test.client();
  await client.call("AUTH", "token");
  assertEquals(await evaluate(client, "return redis.call('get', KEYS[1])", "a:1"), null);
  for (const script of ["return redis.call('set', 'a:1', 1)", "return redis.call('get', 'b')"]) {
    const error = await errorOf(evaluate(client, script));
    assert(error.startsWith("NOPERM"), error);
  }
});

Deno.test("integers beyond 32 bits survive the standard library", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const expected = {
    "('%d|%015d|%x|%u'):format(1700000000000, 2^31, 2^40, -1)":
      "1700000000000|000002147483648|10000000000|18446744073709551615",
    "tonumber('1ffffffffff', 16)": 2199023255551,
    "('abc'):sub(2, 2^53)": "bc",
    "math.random(1e10) >= 1": 1,
  };
  for (const [expression, value] of Object.entries(expected)) {
    assertEquals(await evaluate(client, `return ${expression}`), value, expression);
  }
});

Deno.test("SELECT in a script applies to the rest of the script, not to the connection", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const script = `local own = redis.call('get', 'k')
    redis.call('select', ARGV[1])
    return {own, redis.call('getdel', 'k')}`;
  await replies(client, "SET k zero", "SELECT 2", "SET k two", "SELECT 1", "SET k one");
  assertEquals(await client.call("EVAL", script, 0, 2), ["one", "two"]);
  const transaction = [["MULTI"], ["EVAL", script, 1, "k", 0], ["GET", "k"], ["EXEC"]];
  assertEquals((await client.pipeline(transaction)).at(-1), [["one", "zero"], "one"]);
  assertEquals(
    await replies(client, "GET k", "SELECT 2", "GET k", "SELECT 0", "GET k"),
    ["one", "OK", null, "OK", null],
  );
  const strict = await test.client({ isClusterMode: true });
  assertStringIncludes(await errorOf(strict.call("EVAL", script, 0, 2)), "not allowed in cluster");
});

Deno.test("a script passes as many arguments as fit on Lua's stack", async () => {
  await using test = await TestRedisServer.open();
  const script = `local all = {} for i = 1, 7999 do all[i] = i end
    return redis.call("LPUSH", KEYS[1], unpack(all))`;
  assertEquals(await evaluate(await test.client(), script, "l"), 7999);
});
