// Tests the limits on Lua scripts: time, memory, reply size, and each token's share of the cache.

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { REDIS_SCRIPTS_MAX } from "../../src/base/limits.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { ScriptCache } from "../../src/redis/lua/script_cache.ts";
import { replies, type TestClient } from "./client.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";

const TIME_LIMIT = "ERR the request exceeded the time limit of 20000 ms; nothing was done";
const CALL_LIMIT =
  "ERR the script exceeded the time limit of 250 ms for one library call; nothing was done";
const MEMORY_LIMIT = "ERR the script exceeded the memory limit of 64 MiB; nothing was done";

/** Clock that advances on every read, so that a limit is reached after a fixed number of checks. */
class SteppingClock extends ManualClock {
  stepMs = () => 1;

  override monotonicMs(): number {
    return this.nowMs += this.stepMs();
  }
}

/** Opens a server whose clock advances by `longStepMs` on every read while a long request runs. */
async function openWithSteppingClock(longStepMs = 1): Promise<TestRedisServer> {
  const clock = new SteppingClock();
  const test = await TestRedisServer.open({ clock, cpuSeconds: undefined });
  clock.stepMs = () => test.door.longScheduler.size > 0 ? longStepMs : 1;
  return test;
}

/** Runs a script after a write, asserts that the write was discarded, and returns the error. */
async function failureOf(client: TestClient, script: string): Promise<string> {
  const call = client.call("EVAL", `redis.call('set', KEYS[1], 1) ${script}`, 1, "written");
  const { message } = await assertRejects(() => call, ServerError, undefined, script);
  assertEquals(await client.call("EXISTS", "written"), 0, script);
  assertEquals(await client.call("EVAL", "return ('a'):upper()", 0), "A", script);
  return message;
}

/** Returns Lua code for a small table `t` that reaches `leaf` by 2^40 paths. */
function doubling(leaf: string): string {
  return `local t = ${leaf} for i = 1, 40 do t = {t, t} end`;
}

Deno.test("a script yields inside commands and library functions, until the time limit", async () => {
  await using test = await openWithSteppingClock(40);
  const client = await test.client();
  for (
    const script of [
      "while true do redis.call('ping') end",
      "while true do redis.log(0, 'x') end",
      "local s = ('x'):rep(1e5) while true do s:upper() end",
      "local s = ('x'):rep(1e5) while true do local _ = s .. s end",
      "(''):rep(2^31 - 1)",
      "('a'):rep(40):find(('a*'):rep(40) .. 'b')",
      "('a'):rep(40):find(('a?'):rep(40) .. ('a'):rep(40) .. 'b')",
      "('a'):rep(1e6):find(('a'):rep(5e5) .. 'b', 1, true)",
      "('('):rep(1e5):gsub('%b()', '')",
      "('a'):gsub('a', function() while true do redis.call('ping') end end)",
      "table.sort({1, 2}, function() while true do end end)",
      "local t = {} for i = 1, 16 do t = {t, t, t, t} end cmsgpack.pack(t)",
      "table.insert({}, -2^31 + 1, 0)",
      "loadstring('local a return ' .. ('a or '):rep(5e4) .. 'a')",
      "local s = '\"' .. ('\\\\n'):rep(1e3) .. '\"' while true do cjson.decode(s) end",
      "local s = '[' .. ('1,'):rep(100) while true do pcall(cjson.decode, s) end",
      "local s = ('x'):rep(1e4) while true do redis.sha1hex(s) end",
      "while true do pcall(string.rep, '', 2^31 - 1) end",
      "xpcall(error, function() while true do end end)",
    ]
  ) assertEquals(await failureOf(client, `local _ = 0; ${script}`), TIME_LIMIT, script);
});

Deno.test("work that cannot yield has a time limit of its own", async () => {
  await using test = await openWithSteppingClock(5);
  const client = await test.client();
  for (
    const script of [
      `${doubling("1")} cjson.encode(t)`,
      "cjson.encode_sparse_array(false, 0) cjson.encode({[2^31] = 1})",
      "return {ok = ('a\\n'):rep(1e3):rep(4e3)}",
      "return {err = ('a\\n'):rep(1e3):rep(4e3)}",
      "error(('a\\n'):rep(1e3):rep(2e3))",
      `${doubling("1")} return t`,
    ]
  ) assertEquals(await failureOf(client, `local _ = 0; ${script}`), CALL_LIMIT, script);
});

Deno.test("the time limit covers SCRIPT LOAD", async () => {
  await using test = await openWithSteppingClock();
  const client = await test.client();
  const script = `local a return ${"a or ".repeat(50_000)}a`;
  await assertRejects(() => client.call("SCRIPT", "LOAD", script), ServerError, CALL_LIMIT);
});

Deno.test("the scripts of a transaction share the time limit", async () => {
  await using test = await openWithSteppingClock(40);
  const client = await test.client();
  const script = ["EVAL", "for i = 1, 100 do redis.call('incr', KEYS[1]) end", 1, "n"];
  assertEquals(await client.pipeline([script, script, script]), [null, null, null]);
  const all = await client.pipeline([["MULTI"], ...Array(5).fill(script), ["EXEC"]]);
  assertEquals((all.at(-1) as ServerError).message, TIME_LIMIT);
  assertEquals(await client.call("GET", "n"), "300");
});

Deno.test("the server yields to the event loop between slow scripts", async (t) => {
  const clock = new ManualClock();
  await using test = await TestRedisServer.open({ clock, cpuSeconds: undefined });
  const clients = await Promise.all([0, 1, 2].map(() => test.client()));
  await clients[0].call("EVAL", "return 1", 0);
  // Each script logs once, which advances the clock by 60 ms. The timer simulates a heartbeat.
  let runsSinceTimer = 0;
  let mostRuns = 0;
  test.door.logScriptMessage = () => {
    clock.nowMs += 60;
    mostRuns = Math.max(mostRuns, ++runsSinceTimer);
    clock.setTimer(1, () => runsSinceTimer = 0);
  };
  const keyless = ["EVAL", "redis.log(0, '') return 7", 0];
  const keyed = ["EVAL", "redis.log(0, '') return redis.call('exists', KEYS[1]) + 7", 1, "k"];
  const arrivals = {
    "a pipeline without keys": () => clients[0].pipeline([keyless, keyless, keyless]),
    "a pipeline with keys": () => clients[0].pipeline([keyed, keyed, keyed]),
    "several clients": async () =>
      (await Promise.all(clients.map((client) => client.pipeline([keyless])))).flat(),
  };
  for (const [name, send] of Object.entries(arrivals)) {
    await t.step(name, async () => {
      mostRuns = 0;
      assertEquals([await send(), mostRuns], [[7, 7, 7], 1]);
    });
  }
  await t.step("a transaction runs each script once in its atomic step", async () => {
    const all = await clients[0].pipeline([["MULTI"], keyless, keyless, keyless, ["EXEC"]]);
    assertEquals([all.at(-1), mostRuns], [[7, 7, 7], 3]);
  });
  await test.door.scripts.pacer.whenReady(() => {});
});

Deno.test("time in which the process does not run is not charged to a script", async () => {
  await using test = await TestRedisServer.open({
    clock: new SteppingClock(),
    cpuSeconds: () => 1,
  });
  const client = await test.client();
  assertEquals(
    await client.call("EVAL", "return #cjson.decode('[' .. ('1,'):rep(1e6) .. '1]')", 0),
    1e6 + 1,
  );
});

/** Lua code for a table `t` that refers to one string of 1 MB 2,000 times. */
const REPEATED = "local s, t = ('x'):rep(1e6), {} for i = 1, 2000 do t[i] = s end";

Deno.test("a script's reply is rejected as soon as it exceeds the reply limit", async () => {
  await using test = await TestRedisServer.open({ clock: new ManualClock() });
  const client = await test.client();
  for (
    const script of [
      `${REPEATED} return t`,
      `${REPEATED} return {map = t}`,
      `${REPEATED} for i = 1, #t do t[i] = {err = s} end return t`,
    ]
  ) assertStringIncludes(await failureOf(client, script), "the limit of 75497472 bytes");
});

Deno.test("data that a script copies out of the interpreter counts against its memory limit", async () => {
  await using test = await TestRedisServer.open({ clock: new ManualClock() });
  const client = await test.client();
  for (
    const script of [
      `${REPEATED} cjson.encode(t)`,
      `${REPEATED} cmsgpack.pack(t)`,
      `${REPEATED} struct.pack(('s'):rep(2000), unpack(t))`,
      `${REPEATED} redis.pcall('exists', unpack(t))`,
      `${REPEATED} for i = 1, #t do redis.call('publish', 'channel', s) end`,
    ]
  ) assertEquals(await failureOf(client, script), MEMORY_LIMIT, script);
});

Deno.test("only an admin flushes the scripts of other tokens", async () => {
  await using test = await TestRedisServer.open({
    access: {
      requiresAuth: () => true,
      find: (name) => ({
        name,
        roles: new Set(name === "root" ? ["admin"] : ["read", "write"]),
        prefixes: undefined,
        requestsPerSecond: undefined,
        concurrency: undefined,
      }),
      begin: () => undefined,
      end: () => {},
    },
  });
  const [ann, bob, root] = await Promise.all(["ann", "bob", "root"].map(async (name) => {
    const client = await test.client();
    await client.call("AUTH", name);
    return client;
  }));
  const [anns, shared, bobs] = [
    await ann.call("SCRIPT", "LOAD", "return 1"),
    await ann.call("SCRIPT", "LOAD", "return 2"),
    await bob.call("SCRIPT", "LOAD", "return 3"),
  ];
  const exists = `SCRIPT EXISTS ${anns} ${shared} ${bobs}`;
  assertEquals(await replies(bob, `EVALSHA ${shared} 0`), [2]);
  assertEquals(await replies(ann, "SCRIPT FLUSH", exists), ["OK", [0, 1, 1]]);
  assertEquals(await replies(root, "SCRIPT FLUSH", exists), ["OK", [0, 0, 0]]);
});

function openCache(): { cache: ScriptCache; displaced: string[] } {
  const displaced: string[] = [];
  const cache = new ScriptCache({
    digestOf: (text) => text.slice(0, 16).trim(),
    onDisplaced: ({ digest }, owner, by) => displaced.push(`${digest} of ${owner} by ${by}`),
  });
  return { cache, displaced };
}

Deno.test("a token that floods the script cache evicts only its own scripts", () => {
  const { cache, displaced } = openCache();
  cache.add("small", "ann");
  cache.use("small", "bob");
  for (let i = 0; i < 2 * REDIS_SCRIPTS_MAX; i++) cache.add(`many${i}`, "bob");
  for (let i = 0; i < 4; i++) cache.add(`large${i}`.padEnd(12 * 1024 ** 2), "bob");
  const isCached = (digest: string) => cache.peek(digest) !== undefined;
  assertEquals(["small", "many0", "large1", "large3"].map(isCached), [true, false, false, true]);
  assertEquals(displaced, []);
});

Deno.test("a token that fills the script cache loses half of it to another, and evictions are reported", () => {
  const { cache, displaced } = openCache();
  const numbers = Array.from({ length: REDIS_SCRIPTS_MAX }, (_, i) => i);
  for (const i of numbers) cache.add(`ann${i}`, "ann");
  for (const i of numbers) cache.add(`bob${i}`, "bob");
  const kept = numbers.filter((i) => cache.peek(`ann${i}`) !== undefined);
  assertEquals(kept, numbers.slice(REDIS_SCRIPTS_MAX / 2));
  assertEquals([displaced.length, displaced[0]], [REDIS_SCRIPTS_MAX / 2, "ann0 of ann by bob"]);
});
