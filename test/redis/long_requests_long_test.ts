// Tests that Redis requests finish although they are long or contended, without failing others.

import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  REDIS_LONG_GRACE_MS,
  REDIS_LONG_REQUESTS_MAX,
  REDIS_SCRIPT_MEMORY_BYTES_MAX,
} from "../../src/base/limits.ts";
import type { ReservationQuery } from "../../src/node/service.ts";
import type { Access } from "../../src/redis/mod.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { failureOf } from "../http/fake_node.ts";
import { replies, type TestClient } from "./client.ts";
import { codes, waitFor } from "./contention_harness.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";
import { MemoryLedger } from "../../src/node/memory_ledger.ts";
import { times } from "../support/arrays.ts";

/** Lua code that needs more than one time slice. */
const LINGER = "for i = 1, 2500 do redis.call('PING') end";
/** Lua code that runs until the wall clock shows zero. */
const ENDLESS = "while redis.call('TIME')[1] ~= '0' do end";

/** Clock that stands still, whose wall time a test can set to zero to end `ENDLESS`. */
class SwitchClock extends ManualClock {
  isOver = false;

  override wallMs(): number {
    return this.isOver ? 0 : super.wallMs();
  }
}

/** Each token may access the keys that start with its name. */
const BY_PREFIX: Access = {
  requiresAuth: () => true,
  find: (name) => ({
    name,
    roles: new Set(["read", "write"]),
    prefixes: [name],
    requestsPerSecond: undefined,
    concurrency: undefined,
  }),
  begin: () => undefined,
  end: () => {},
};

async function logIn(test: TestRedisServer, token: string): Promise<TestClient> {
  const client = await test.client();
  await client.call("AUTH", token);
  return client;
}

/** Calls `disturb` before each commit that has comparisons, and records the reservations. */
function disturbCommits({ node }: TestRedisServer, disturb: () => Promise<unknown> | false) {
  const reserved: ReservationQuery[] = [];
  const [write, reserve] = [node.write.bind(node), node.reserve.bind(node)];
  node.reserve = (...[query]: ReservationQuery[]) => (reserved.push(query), reserve());
  node.write = async (command, ...rest) => {
    if (command.kind === "txn" && command.compares.length > 0) await disturb();
    return await write(command, ...rest);
  };
  return reserved;
}

/** Calls `disturb` whenever a script logs. It takes effect in the script's next pause. */
function onLog({ door }: TestRedisServer, disturb: () => unknown): void {
  door.logScriptMessage = () => void disturb();
}

Deno.test("other clients proceed beside an endless script, also on its keys", async () => {
  const clock = new SwitchClock();
  await using test = await TestRedisServer.open({ clock });
  const [runner, other] = [await test.client(), await test.client()];
  const running = runner.pipeline([["EVAL", `${ENDLESS} return 1`, 1, "l"], ["RPUSH", "l", "b"]]);
  await waitFor(() => test.door.longScheduler.size === 1);
  assertEquals(await other.call("RPUSH", "l", "a"), 1);
  assertEquals(await other.call("EVAL", "return redis.call('LLEN', KEYS[1])", 1, "l"), 1);
  clock.isOver = true;
  assertEquals([await running, test.door.longScheduler.size], [[1, 2], 0]);
});

Deno.test("a long script calls commands inside pcall, callbacks and error handlers", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const increment = "function() redis.call('INCR', KEYS[1]) redis.call('GET', 'far') end";
  const calls = [
    "pcall(f)",
    "pcall(function() f() error('x') end)",
    "('a'):gsub('a', f)",
    "table.sort({1, 2}, f)",
    "xpcall(function() redis.call('NONSENSE') end, f)",
    "xpcall(cjson.decode, f)",
  ];
  for (const [i, call] of calls.entries()) {
    await client.call(
      "EVAL",
      `local f = ${increment} ${LINGER} for i = 1, 4000 do local _; ${call} end`,
      1,
      i,
    );
    assertEquals(await client.call("GET", i), "4000", call);
  }
});

Deno.test("one token cannot occupy all long requests", async () => {
  const clock = new SwitchClock();
  await using test = await TestRedisServer.open({ clock, access: BY_PREFIX });
  const greedy = await Promise.all(times(5, () => logIn(test, "ann")));
  const running = greedy.map((client) => client.call("EVAL", ENDLESS, 0));
  await waitFor(() => test.door.longScheduler.size === 5);
  assertEquals(await (await logIn(test, "bob")).call("EVAL", `${LINGER} return 7`, 0), 7);
  clock.isOver = true;
  await Promise.all(running);
});

Deno.test("a long script returns neither a result nor an error from a mixed state", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [runner, writer] = [await test.client(), await test.client()];
  const read = `local a = redis.call('GET', KEYS[1]) ${LINGER} redis.log(0, '')
    ${LINGER} ${LINGER} ${LINGER} local b = redis.call('GET', KEYS[2])`;
  for (const other of ["b", "far"]) {
    for (const end of ["return a == b", "assert(a == b) return 1"]) {
      await replies(writer, "set a 0", `set ${other} 0`);
      let count = 0;
      onLog(
        test,
        () => count++ === 0 && replies(writer, "multi", "set a 1", `set ${other} 1`, "exec"),
      );
      assertEquals(await runner.call("EVAL", `${read} ${end}`, 2, "a", other), 1);
      assertEquals(count, 2);
    }
  }
});

Deno.test("a suspended script sees a large collection frozen", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [runner, writer] = [await test.client(), await test.client()];
  await writer.call("RPUSH", "l", ...times(5000, (i) => `element-${i}`));
  const logged: string[] = [];
  test.door.logScriptMessage = (_, text) => {
    if (logged.push(text) === 1) void writer.call("LSET", "l", 7, "changed--");
  };
  const show = "redis.log(0, redis.call('LINDEX', KEYS[1], 7))";
  await runner.call("EVAL", `${LINGER} ${show} ${LINGER} ${LINGER} ${LINGER} ${show}`, 1, "l");
  assertEquals(logged, ["element-7", "element-7"]);
  assertEquals(await writer.call("LINDEX", "l", 7), "changed--");
});

Deno.test("a long reader beside constant writers runs on a snapshot, and reserves nothing", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [runner, writer] = [await test.client(), await test.client()];
  await writer.call("RPUSH", "far", ...times(3, () => "x".repeat(500_000)));
  await writer.call("SET", "n", 3);
  const reserved = disturbCommits(test, () => false);
  let runs = 0;
  onLog(test, () => (runs++, replies(writer, "multi", "incr n", "rpush far y", "exec")));
  const script = `${LINGER} local n = redis.call('GET', 'n') redis.log(0, '')
    ${LINGER} ${LINGER} ${LINGER} return redis.call('LLEN', 'far') - n`;
  assertEquals(await runner.call("EVAL", script, 2, "n", "far"), 0);
  assert(runs <= 3, `${runs} runs`);
  assertEquals([reserved, test.node.pinnedViews.pinned], [[], []]);
});

Deno.test("a long script reserves after a conflict, and shares the keys that it only reads", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [runner, writer] = [await test.client(), await test.client()];
  const reserved = disturbCommits(test, () => reserved.length === 0 && writer.call("INCR", "n"));
  const script = `${LINGER} return redis.call('INCRBY', 'sum', redis.call('GET', 'n') or 0)`;
  assertEquals(await runner.call("EVAL", script, 0), 1);
  assertEquals(
    reserved.map(({ accesses }) => accesses.map(({ start, writes }) => [start, writes])),
    [
      [["n", false], ["sum", true]],
    ],
  );
});

Deno.test("a command that has conflicted twice reserves its keys in a lane", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [client, writer] = [await test.client(), await test.client()];
  const reserved = disturbCommits(test, () => reserved.length === 0 && writer.call("INCR", "n"));
  assertEquals(await client.call("INCRBYFLOAT", "n", 0.5), "2.5");
  await waitFor(() => test.door.dispatcher.contendedKeyCount === 0);
});

Deno.test("a script whose keys keep changing reserves their common prefix", async () => {
  await using test = await TestRedisServer.open({ clock: new ManualClock(), access: BY_PREFIX });
  const [client, writer] = [await logIn(test, "ann"), await logIn(test, "ann")];
  const findRange = () => reserved.at(-1)?.accesses.find(({ isRange }) => isRange);
  const reserved = disturbCommits(test, () => !findRange() && writer.call("INCR", "ann:n"));
  const script = "return redis.call('INCR', 'ann:bucket:' .. (redis.call('GET', KEYS[1]) or 0))";
  assertEquals(await client.call("EVAL", script, 1, "ann:n"), 1);
  assertEquals(findRange(), {
    start: "ann:bucket:",
    end: "ann:bucket;",
    isRange: true,
    writes: true,
  });
});

Deno.test("SCRIPT KILL ends a script of the caller's token, without effect", async () => {
  await using test = await TestRedisServer.open({ clock: new SwitchClock(), access: BY_PREFIX });
  const [runner, ann, bob] = await Promise.all(
    ["ann", "ann", "bob"].map((one) => logIn(test, one)),
  );
  const script = `redis.call('SET', KEYS[1], 1) ${ENDLESS}`;
  const running = runner.pipeline([["EVAL", script, 1, "ann:k"], ["GET", "ann:k"]]);
  await waitFor(() => test.door.longScheduler.size === 1);
  await assertRejects(() => bob.call("SCRIPT", "KILL"), ServerError, "NOTBUSY");
  assertEquals(await ann.call("SCRIPT", "KILL"), "OK");
  assertEquals(codes(await running), ["ERR", null]);
});

Deno.test("CLIENT KILL ends the long requests of a connection, also those that wait", async () => {
  await using test = await TestRedisServer.open();
  const runners = await Promise.all(times(6, () => test.client()));
  const running = runners.map((one) =>
    one.pipeline(times(2, () => ["EVAL", ENDLESS, 0])).catch(String)
  );
  await waitFor(() => test.door.longScheduler.size === 6);
  assertEquals(await (await test.client()).call("CLIENT", "KILL", "TYPE", "normal"), 6);
  await Promise.all(running);
  await waitFor(() => test.door.longScheduler.size === 0);
});

Deno.test("a script outlives its client's disconnect for a grace period only", async () => {
  const clock = new SwitchClock();
  await using test = await TestRedisServer.open({ clock });
  const observer = await test.client();
  for (const [key, expected] of [["kept", "1"], ["dropped", null]]) {
    clock.isOver = false;
    const runner = await test.client();
    runner.call("EVAL", `${ENDLESS} redis.call('SET', KEYS[1], 1)`, 1, key).catch(String);
    await waitFor(() => test.door.longScheduler.size === 1);
    runner.close();
    for (let i = 0; i < 10; i++) await test.door.longScheduler.awaitTurn();
    clock.advanceSync(REDIS_LONG_GRACE_MS - (expected === null ? 0 : 1));
    clock.isOver = expected !== null;
    await waitFor(() => test.door.longScheduler.size === 0);
    assertEquals(await observer.call("GET", key), expected);
  }
});

Deno.test("a script's messages are published over several turns of the event loop, in order", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const { channels, clock } = test.door;
  const published: string[] = [];
  let countInFirstTurn = 0;
  channels.publish = (_, [, , message]) => {
    if (published.push(message) === 1) clock.defer(() => countInFirstTurn = published.length);
    return Promise.resolve(0);
  };
  await (await test.client()).call(
    "EVAL",
    "for i = 0, 4999 do redis.call('PUBLISH', 'c', i) end",
    0,
  );
  assertEquals(published, times(5000, String));
  assert(countInFirstTurn < 1000, `${countInFirstTurn} messages in one turn`);
});

Deno.test("long requests that wait count against the memory of all connections", async () => {
  const clock = new SwitchClock();
  await using test = await TestRedisServer.open({ clock, ledger: new MemoryLedger(2 ** 26) });
  // The node may close any of the connections, so the number of requests need not grow after that.
  let isAnyClosed = false;
  const start = async (...words: string[]) => {
    const size = test.door.longScheduler.size;
    const reply = (await test.client()).call(...words).catch(() => (isAnyClosed = true, "closed"));
    await waitFor(() => isAnyClosed || test.door.longScheduler.size > size);
    return { reply };
  };
  const started = [];
  for (let i = 0; i < REDIS_LONG_REQUESTS_MAX; i++) {
    started.push(await start("EVAL", `${ENDLESS} return 1`, "0"));
  }
  const argument = "x".repeat(2 ** 20);
  for (let i = 0; i < 32; i++) {
    started.push(await start("EVAL", `${LINGER} return 1`, "0", argument));
  }
  // The node counts its waiting requests at intervals. Until the switch, only a close ends one.
  await Promise.race(started.map(({ reply }) => reply));
  clock.isOver = true;
  const replies = await Promise.all(started.map(({ reply }) => reply));
  assertEquals(replies.filter((reply) => reply !== 1), ["closed"]);
});

Deno.test("a script whose deferred messages exceed its memory fails, and publishes none", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [client, subscriber] = [await test.client(), await test.client()];
  await subscriber.call("SUBSCRIBE", "c");
  const script = `local message = ('x'):rep(ARGV[1] / 100)
    for i = 1, 101 do redis.call('PUBLISH', 'c', message) end`;
  const publish = () => client.call("EVAL", script, 0, REDIS_SCRIPT_MEMORY_BYTES_MAX);
  await assertRejects(publish, ServerError, "memory");
  await client.call("PUBLISH", "c", "first");
  assertEquals(await subscriber.reply(), ["message", "c", "first"]);
});

Deno.test("a transaction that only writes has no comparisons", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  const commit = test.node.transact.bind(test.node);
  const compared: number[] = [];
  test.node.transact = (command, ...rest) => {
    compared.push(command.compares.length);
    return commit(command, ...rest);
  };
  for (const count of [2, 5000]) {
    await replies(client, "set k0 v", "set far1 v");
    const deletes = times(count, (i) => ["DEL", `${i % 2 ? "far" : "k"}${i}`]);
    const all = await client.pipeline([["MULTI"], ...deletes, ["EXEC"]]);
    assertEquals(all.at(-1), times(count, (i) => i < 2 ? 1 : 0));
  }
  assertEquals(compared, [0, 0]);
});

Deno.test("a script follows a chain of keys on other nodes without restarting for each", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  const name = (i: number) => `${i % 2 ? "far" : "k"}${i}`;
  await client.pipeline(times(200, (i) => ["SET", name(i), name(i + 1)]));
  test.node.isLeader = false;
  let runs = 0;
  onLog(test, () => runs++);
  const script = `redis.log(0, '') local key = KEYS[1]
    for i = 1, 200 do key = redis.call('GET', key) end return key`;
  assertEquals(await client.call("EVAL", script, 1, "k0"), "k200");
  assert(runs < 25, `${runs} runs`);
  const readMany = test.node.readMany.bind(test.node);
  let readCount = 0;
  test.node.readMany = (...all) => (readCount++, readMany(...all));
  const removal = `${LINGER} return redis.call('DEL', unpack(ARGV))`;
  assertEquals(await client.call("EVAL", removal, 1, "k0", ...times(200, name)), 200);
  assert(readCount < 10, `${readCount} reads`);
});

Deno.test("a script whose key names change between its reads soon runs as a long request", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [client, writer] = [await test.client(), await test.client()];
  await writer.call("SET", "n", 0);
  test.node.applied = () => undefined;
  const read = test.node.readAtomically.bind(test.node);
  let readCount = 0;
  test.node.readAtomically = async (
    ...all
  ) => (readCount++, await writer.call("INCR", "n"), read(...all));
  const script = "return redis.call('INCR', 'far' .. redis.call('GET', KEYS[1]))";
  assertEquals(await client.call("EVAL", script, 2, "n", "far"), 1);
  assert(readCount < 8, `${readCount} reads`);
});

Deno.test("OOM fails only the commands of a batch that need memory", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const clients = await Promise.all(times(3, () => test.client()));
  await clients[0].call("RPUSH", "l", "a");
  const write = test.node.write.bind(test.node);
  test.node.write = (command, ...rest) =>
    command.kind === "txn" && command.then.some(({ kind }) => kind === "put")
      ? Promise.resolve(failureOf("memory-full"))
      : write(command, ...rest);
  const length = ["EVAL", "return redis.call('LLEN', KEYS[1])", 1, "l"];
  const push = ["RPUSH", "l", "b"];
  const all = await Promise.all(
    [[push], [length], [push, length]].map((own, i) => clients[i].pipeline(own)),
  );
  assertEquals(codes(all), [["OOM"], [1], ["OOM", 1]]);
});

Deno.test("a commit with an unknown outcome does not fail the readers of its batch", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const [writer, reader] = [await test.client(), await test.client()];
  await reader.call("EVAL", "return 1", 0);
  test.node.write = () => Promise.resolve(failureOf("timeout", "unknown"));
  const all = await Promise.all([
    writer.pipeline([["RPUSH", "l", "a"]]),
    reader.pipeline([["EVAL", "return redis.call('LLEN', KEYS[1])", 1, "l"]]),
  ]);
  assertEquals(codes(all), [["UNKNOWN"], [0]]);
});

const RESET = `local cursor, count = '0', 0
  repeat
    local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', 2)
    cursor = page[1]
    for _, key in ipairs(page[2]) do count = count + redis.call('DEL', key) end
  until cursor == '0'
  return count`;

Deno.test("SCAN and KEYS in a script list all partitions of the selected database", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await replies(client, "mset a:1 0 far:1 0", "select 1", "mset a:1 1 b:1 1 c:1 1 far:1 1 a:2 1");
  assertEquals(await client.call("EVAL", RESET, 0, "*:1"), 4);
  assertEquals(await client.call("EVAL", "return redis.call('KEYS', '*')", 0), ["a:2"]);
  assertEquals(await replies(client, "select 0", "dbsize"), ["OK", 2]);
  assertEquals(
    await client.call("EVAL", "return redis.pcall('SCAN', 'x').err", 0),
    "ERR invalid cursor",
  );
});

Deno.test("SCAN and KEYS in a script reflect its own writes", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await replies(client, "set a 1", "rpush b x", "set c 1");
  const write = `redis.call('DEL', 'a') redis.call('LPOP', 'b') redis.call('SADD', 'd', 1)
    redis.call('SET', 'e', 1) redis.call('SELECT', 1) redis.call('SET', 'f', 1) redis.call('SELECT', 0)`;
  const list = "return {redis.call('KEYS', '*'), redis.call('SCAN', 0, 'TYPE', 'set')[2]}";
  assertEquals(await client.call("EVAL", `${write} ${list}`, 0), [["c", "e", "d"], ["d"]]);
});

Deno.test("DBSIZE and RANDOMKEY in a script reflect its own writes", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const run = (write: string) =>
    client.call("EVAL", `${write} return {redis.call('DBSIZE'), redis.call('RANDOMKEY')}`, 0);
  assertEquals(await run(""), [0, null]);
  assertEquals(await run("redis.call('RPUSH', 'b', 'x')"), [1, "b"]);
  await replies(client, "set a 1", "set far:c 1");
  assertEquals(await run("redis.call('DEL', 'a', 'x') redis.call('LPOP', 'b')"), [1, "far:c"]);
  const inOther = "redis.call('SELECT', 1) redis.call('SET', 'e', 1) redis.call('SELECT', 0)";
  assertEquals(await run(`${inOther} redis.call('RENAME', 'far:c', 'd')`), [1, "d"]);
  assertEquals(await run("redis.call('DEL', 'd')"), [0, null]);
});

Deno.test("a script lists only the keys of its token, and a failed listing applies nothing", async () => {
  await using test = await TestRedisServer.open({ access: BY_PREFIX });
  const [ann, bob] = [await logIn(test, "ann"), await logIn(test, "bob")];
  await Promise.all([ann.call("SET", "ann:1", 1), bob.call("SET", "bob:1", 1)]);
  assertEquals(await ann.call("EVAL", "return redis.call('KEYS', '*')", 0), ["ann:1"]);
  assertEquals([await ann.call("EVAL", RESET, 0, "*"), await bob.call("GET", "bob:1")], [1, "1"]);
  for (const name of ["DBSIZE", "RANDOMKEY"]) {
    await assertRejects(() => ann.call("EVAL", `redis.call('${name}')`, 0), ServerError, "NOPERM");
  }
  test.node.scanPage = () => Promise.resolve(failureOf("unavailable"));
  const script = "redis.call('SET', 'ann:2', 1) redis.pcall('KEYS', '*')";
  await assertRejects(() => ann.call("EVAL", script, 0), ServerError, "TRYAGAIN");
  assertEquals(await ann.call("EXISTS", "ann:2"), 0);
});

Deno.test("cmsgpack is suspended inside large tables, and restores them", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const script = `local list, map = {}, {}
    for i = 1, 50000 do list[i] = i % 100 == 0 and {i} or i map['k' .. i] = i end
    local copy = cmsgpack.unpack(cmsgpack.pack({list = list, map = map}))
    for i = 1, 50000 do
      assert(copy.map['k' .. i] == i and (i % 100 == 0 and copy.list[i][1] or copy.list[i]) == i)
    end
    return #copy.list`;
  assertEquals(await (await test.client()).call("EVAL", script, 0), 50_000);
});

Deno.test("a script is suspended while a long reply becomes a table", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  const names = times(20_000, (i) => `n${i}`);
  await client.call("RPUSH", "list", ...names);
  await client.call("SADD", "set", ...names);
  await client.call("HSET", "hash", ...names.flatMap((name) => [name, name]));
  const script =
    `local list, hash = redis.call('LRANGE', 'list', 0, -1), redis.call('HGETALL', 'hash')
    for i, name in ipairs(list) do assert(name == 'n' .. i - 1 and hash[2 * i] == hash[2 * i - 1]) end
    return {#list, #redis.call('SMEMBERS', 'set'), #hash}`;
  assertEquals(await client.call("EVAL", script, 0), [20_000, 20_000, 40_000]);
});

for (const resp of [2, 3]) {
  Deno.test(`a long transaction returns many large replies in RESP${resp}`, async () => {
    await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
    const client = await test.client();
    await client.call("HELLO", resp);
    await client.call("HSET", "hash", ...times(400, (i) => [`f${i}`, "v".repeat(1000)]).flat());
    const read = ["HGETALL", "hash"];
    const expected = await client.call(...read);
    const all = await client.pipeline([
      ["MULTI"],
      ["EVAL", LINGER, 0],
      ...times(6, () => read),
      ["EXEC"],
      ["ECHO", "next"],
    ]);
    assertEquals(all.slice(-2), [[null, ...times(6, () => expected)], "next"]);
  });
}
